package documents

import (
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
)

// A stamp says that a Yjs client id had written nothing before a key was reused. It is a collected
// range under an id of its own, so Yjs keeps it in every copy and no editor shows it. That an id is
// in the document proves less, because both rows may have it from a template.
//
// Stamps prevent accidents and are no secret: a writer could as well paste the old text. They are
// stored in documents and on devices, so their ids and lengths must never change.

// stamps are those of one generation.
type stamps int64

// A stamp is recognized by a length in this range, which no real history has.
const (
	shortestStamp = 1 << 30
	stampLengths  = 1 << 20
)

func isStamp(length uint64) bool {
	return length >= shortestStamp && length < shortestStamp+stampLengths
}

// isPart reports whether a collected range is part of a provisional tag. An earlier version gave
// such tags to copies on devices, and they are left out of the edits that are stored.
func isPart(length uint64) bool {
	const shortest, end = 1<<30 + 2<<28, 1<<30 + 3<<28 + 2 + 1<<24
	return length >= shortest && length < end
}

func (s stamps) length() uint32 { return shortestStamp + uint32(s%stampLengths) }

// id has 32 bits, because some ports of Yjs read no more.
func (s stamps) id(client uint64) uint64 {
	return uint64(crc32.ChecksumIEEE(fmt.Appendf(nil, "%d %d", s, client)))
}

func (s stamps) of(client uint64) *yupdate.Update { return yupdate.Collected(s.id(client), s.length()) }

// withoutRanges removes the collected ranges that have certain lengths.
func withoutRanges(update *yupdate.Update, isRemoved func(length uint64) bool) *yupdate.Update {
	var found yupdate.Update
	for author := range update.Authors() {
		if isRemoved(author.Collected) {
			found.Add(yupdate.Collected(author.Client, uint32(author.Collected)))
		}
	}
	if found.IsEmpty() {
		return update
	}
	return update.Without(&found)
}

// newAuthors returns the authors of an update that have a stamp, or that began next to the text of
// another new author, as a page does that was loaded offline.
func newAuthors(update *yupdate.Update, hasStamp func(client uint64) bool) map[uint64]bool {
	var queue []uint64
	followers := map[uint64][]uint64{}
	for author := range update.Authors() {
		if hasStamp(author.Client) || slices.ContainsFunc(author.Follows, hasStamp) {
			queue = append(queue, author.Client)
		}
		for _, earlier := range author.Follows {
			followers[earlier] = append(followers[earlier], author.Client)
		}
	}
	found := map[uint64]bool{}
	for ; len(queue) > 0; queue = queue[1:] {
		if client := queue[0]; !found[client] {
			found[client] = true
			queue = append(queue, followers[client]...)
		}
	}
	return found
}
