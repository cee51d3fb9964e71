package rowedit

import (
	"bytes"
	"hash/maphash"

	"github.com/tidewire/tidewire/internal/base/rawjson"
)

// Diff returns the change that leads from one valid JSON text to another. It returns nil if they
// are equal, or if no change is shorter than the new value. Its cost is linear in their size for
// each level that has changed.
func Diff(before, after []byte) []byte {
	if bytes.Equal(before, after) {
		return nil
	}
	return diff(before, after, 0)
}

// diff is Diff for values that differ.
func diff(before, after []byte, depth int) []byte {
	var change []byte
	switch {
	case depth > maxDepth || len(after) == 0:
	case after[0] == '{':
		change = diffObjects(before, after, depth+1)
	case after[0] == '[':
		change = diffArrays(before, after, depth+1)
	}
	if len(change) >= len(after) {
		return nil
	}
	return change
}

func diffObjects(before, after []byte, depth int) []byte {
	old, oldOK := membersOf(before)
	now, nowOK := membersOf(after)
	if !oldOK || !nowOK || !sameNames(old, now) {
		return nil
	}
	var object Object
	for i, m := range now {
		if !bytes.Equal(old[i].value, m.value) {
			object.Change(m.name, m.value, diff(old[i].value, m.value, depth))
		}
	}
	return object.End() // It is nil if the texts differ in white space around the object.
}

// sameNames reports whether two objects have the same names in the same order, and whether a name
// identifies one member. A json column can repeat a name, also in another spelling with escapes.
func sameNames(old, now []member) bool {
	if len(old) != len(now) {
		return false
	}
	seen := make(map[string]bool, len(now))
	for i, m := range now {
		if !bytes.Equal(old[i].name, m.name) || seen[string(m.name)] || bytes.IndexByte(m.name, '\\') >= 0 {
			return false
		}
		seen[string(m.name)] = true
	}
	return true
}

func diffArrays(before, after []byte, depth int) []byte {
	old, oldOK := split(before, '[')
	now, nowOK := split(after, '[')
	if !oldOK || !nowOK {
		return nil
	}
	sources, used := matchEqual(old, now)
	byFirst := map[string]int{}
	for i, element := range old {
		if !used[i] {
			byFirst[string(firstMember(element))] = i
		}
	}
	var items Items
	next := 0 // the earlier element behind the last one that was used
	for i, element := range now {
		if from := sources[i]; from >= 0 {
			items.Keep(from)
			next = from + 1
			continue
		}
		// The first member of a row is usually its key. Otherwise the row may have kept its place.
		from, found := byFirst[string(firstMember(element))]
		if !found || used[from] {
			from = next
		}
		var change []byte
		if from < len(old) && !used[from] {
			used[from] = true
			change = diff(old[from], element, depth)
		}
		items.Change(from, element, change)
		if change != nil {
			next = from + 1
		}
	}
	return items.AsChange()
}

// matchEqual returns the index of an equal earlier element for each new one, or -1, and which
// earlier elements it has used. It uses each at most once.
func matchEqual(old, now [][]byte) (sources []int, used []bool) {
	sources = make([]int, len(now))
	used = make([]bool, len(old))
	seed := maphash.MakeSeed()
	var byHash map[uint64]int // made when an element is not in its place
	next := 0
	for i, element := range now {
		matches := func(at int) bool { return at < len(old) && !used[at] && bytes.Equal(old[at], element) }
		from := next
		if !matches(from) {
			if byHash == nil {
				byHash = make(map[uint64]int, len(old))
				for at, earlier := range old {
					byHash[maphash.Bytes(seed, earlier)] = at
				}
			}
			from = byHash[maphash.Bytes(seed, element)]
		}
		if !matches(from) {
			sources[i] = -1
			continue
		}
		sources[i] = from
		used[from] = true
		next = from + 1
	}
	return sources, used
}

// firstMember returns the beginning of an object, up to the end of its first value.
func firstMember(element []byte) []byte {
	if element[0] != '{' {
		return nil
	}
	return element[:rawjson.ValueEnd(element, rawjson.ValueEnd(element, 1)+1)]
}
