package yupdate

import (
	"slices"
	"unicode/utf16"
	"unicode/utf8"
)

// kind is the low five bits of a struct's first byte.
type kind uint8

const (
	kindCollected   kind = iota // length
	kindDeleted                 // length
	kindJSON                    // count, count × string of JSON or "undefined"
	kindBinary                  // byte array
	kindText                    // string
	kindEmbed                   // string of JSON
	kindFormat                  // string, string of JSON
	kindType                    // number, and a string for an XML element or hook
	kindValues                  // count, count × value
	kindSubdocument             // string, value
	kindSkip                    // length
)

// The other bits of that byte.
const (
	hasOrigin = 0x80
	hasRight  = 0x40
	hasKey    = 0x20
	kindBits  = 0x1f
)

type id struct {
	client uint64
	clock  uint32
}

// span is the clocks from start up to, but without, end.
type span struct{ start, end uint32 }

func (s span) length() uint32 { return s.end - s.start }

// run is one struct.
type run struct {
	span
	kind          kind
	flags         byte
	origin, right id     // zero unless flags announce them
	parent        []byte // encoded, with the key; empty if there is an origin or a right origin
	// content is encoded, but without the leading count or length of text and lists.
	content []byte
}

// parentID returns the id of the type that the run names as its parent. There is none if it has a
// neighbor instead, or is in a root type.
func (r *run) parentID() (parent id, named bool) {
	if len(r.parent) == 0 {
		return id{}, false
	}
	reader := Reader{data: r.parent}
	if isRoot := reader.Number() == 1; isRoot {
		return id{}, false
	}
	return id{reader.Number(), uint32(reader.Number())}, true
}

func (r *run) isNested() bool {
	_, inType := r.parentID()
	return inType || r.kind == kindCollected
}

// cut splits a run of a client before a clock that is inside it. It takes time in proportion to the
// left part.
func (r run) cut(client uint64, clock uint32) (left, right run) {
	left, right = r, r
	left.end = clock
	right.start = clock
	left.content, right.content = r.cutContent(clock - r.start)
	if r.kind != kindCollected {
		right.flags = hasOrigin | r.flags&hasRight
		right.origin = id{client, clock - 1}
		right.parent = nil
	}
	return left, right
}

func (r run) cutContent(elements uint32) (left, right []byte) {
	reader := Reader{data: r.content}
	switch r.kind {
	case kindText:
		return cutText(r.content, elements)
	case kindJSON:
		for range elements {
			reader.Bytes()
		}
	case kindValues:
		for range elements {
			reader.skipValue(0)
		}
	}
	return reader.since(0), slices.Clip(r.content[reader.at:])
}

// replacement stands for each half of a surrogate pair that is cut, as it does in Yjs.
const replacement = "\uFFFD"

func cutText(text []byte, units uint32) (left, right []byte) {
	at := 0
	for units > 0 {
		c, size := utf8.DecodeRune(text[at:])
		width := uint32(utf16.RuneLen(c))
		if width > units {
			return slices.Concat(text[:at], []byte(replacement)), slices.Concat([]byte(replacement), text[at+size:])
		}
		units -= width
		at += size
	}
	return text[:at:at], slices.Clip(text[at:])
}

func utf16Length(text []byte) (units uint64) {
	for _, b := range text {
		switch {
		case b >= 0xf0:
			units += 2
		case utf8.RuneStart(b):
			units++
		}
	}
	return units
}

// continues reports whether next is what cutting one longer run would leave to the right of r.
func (r *run) continues(client uint64, next *run) bool {
	if r.end != next.start || r.kind != next.kind {
		return false
	}
	switch r.kind {
	case kindCollected:
		return true
	case kindText, kindDeleted, kindJSON, kindValues:
		follows := next.flags&hasOrigin != 0 && next.origin == id{client, r.end - 1}
		return follows && r.flags&hasRight == next.flags&hasRight && r.right == next.right
	}
	return false
}

// empty drops the content of a run whose elements are deleted.
func (r *run) empty() {
	if r.kind != kindCollected {
		r.kind = kindDeleted
		r.content = nil
	}
}
