// Package rowedit describes a JSON value by its differences from an earlier one, in the forms that
// spec/protocol.md calls a change and items. The server writes them and the Go client applies them.
//
// A change of an object replaces members with "set" and changes members with "in". A change of an
// array lists its "items": runs of earlier elements, new elements, and changed elements.
//
//	{"set":{"unread":3},"in":{"messages":{"items":[[1,999],{"put":{"id":1001}}]}}}
//
// The package knows nothing about keys or includes. It guesses which elements belong together, and
// a wrong guess only makes a change longer. Applying a change gives the new value byte for byte.
package rowedit

import "github.com/tidewire/tidewire/internal/base/rawjson"

// maxDepth bounds the levels that a change descends. Deeper values are replaced whole.
const maxDepth = 12

// member is a member of an object. Its name is JSON text, with the quotes.
type member struct{ name, value []byte }

// split returns the values in an array, or the names and values in an object. It returns false if
// the text does not begin with open, or has white space around a value, which a change would lose.
func split(text []byte, open byte) ([][]byte, bool) {
	if len(text) < 2 || text[0] != open {
		return nil, false
	}
	var values [][]byte
	for i := 1; i < len(text)-1; {
		end := rawjson.ValueEnd(text, i)
		if end == i || text[i] <= ' ' || text[end-1] <= ' ' {
			return nil, false
		}
		values = append(values, text[i:end])
		i = end + 1
	}
	return values, true
}

// membersOf returns the members of an object. It returns false as split does.
func membersOf(text []byte) ([]member, bool) {
	values, ok := split(text, '{')
	members := make([]member, len(values)/2)
	for i := range members {
		members[i] = member{values[2*i], values[2*i+1]}
	}
	return members, ok
}

// separate appends a comma unless dst ends with the opening of an array or an object.
func separate(dst []byte) []byte {
	if last := dst[len(dst)-1]; last == '[' || last == '{' {
		return dst
	}
	return append(dst, ',')
}

func appendMember(dst, name, value []byte) []byte {
	dst = append(separate(dst), name...)
	dst = append(dst, ':')
	return append(dst, value...)
}
