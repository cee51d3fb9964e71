// Package exact makes package encoding/json take the names of members as they are written. By
// itself it takes "DATA" for "data", and the last of both wins.
package exact

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
)

// Names returns data, which is to be decoded into v, with a space behind each name that differs
// from a member of v in its case alone. So the name is unknown. It changes nothing of what v keeps
// raw.
func Names(data []byte, v any) []byte {
	s := scanner{data: data}
	s.value(reflect.TypeOf(v))
	if len(s.wrong) == 0 {
		return data
	}
	out := make([]byte, 0, len(data)+len(s.wrong))
	from := 0
	for _, end := range s.wrong {
		out = append(append(out, data[from:end]...), ' ')
		from = end
	}
	return append(out, data[from:]...)
}

// Explain says for people what is wrong with JSON: with a name that [Names] has marked, or a value
// that does not fit, without the types of Go. whole is what the JSON is called.
func Explain(err error, whole string) error {
	if misfit, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		member := misfit.Field[strings.LastIndexByte(misfit.Field, '.')+1:]
		return fmt.Errorf("%s must be %s (got %s)", cmp.Or(member, whole), Expected(misfit.Type), misfit.Value)
	}
	if text, marked := strings.CutSuffix(err.Error(), ` "`); marked && strings.Contains(text, "unknown field") {
		return errors.New(text + `": names are case-sensitive`)
	}
	return err
}

// Expected names the JSON that a type is decoded from, such as "a string".
func Expected(t reflect.Type) string {
	if t == nil { // An application's own decoder may leave it out.
		return "of another type"
	}
	switch zero := reflect.Zero(t); {
	case t.Kind() == reflect.Pointer:
		return Expected(t.Elem())
	case t == reflect.TypeFor[json.Number](), zero.CanFloat():
		return "a number"
	case t.Kind() == reflect.String, reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()):
		return "a string"
	case t.Kind() == reflect.Bool:
		return "true or false"
	case zero.CanInt():
		return "an integer"
	case zero.CanUint():
		return "a non-negative integer"
	case t == reflect.TypeFor[[]byte]():
		return "a string in base64"
	case t.Kind() == reflect.Slice, t.Kind() == reflect.Array:
		return "an array"
	}
	return "an object"
}

// scanner reads JSON once, along the structs of a type. Where the JSON is malformed it may read
// anything, but it comes to an end.
type scanner struct {
	data  []byte
	at    int
	wrong []int // the ends of names
}

func (s *scanner) value(t reflect.Type) {
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch {
	case t != nil && t.Kind() == reflect.Struct && s.next('{'):
		members := membersOf(t)
		for s.at < len(s.data) && !s.next('}') {
			name := s.name()
			member, known := members[string(name)]
			if !known && differsInCase(name, members) {
				s.wrong = append(s.wrong, s.at-1)
			}
			s.next(':')
			s.value(member)
			s.next(',')
		}
	case t != nil && t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Struct && s.next('['):
		for !s.next(']') {
			from := s.at
			s.value(t.Elem())
			if s.next(','); s.at == from { // malformed, or the end
				return
			}
		}
	default:
		s.skip()
	}
}

// next steps over a byte if it is the next one behind the space.
func (s *scanner) next(b byte) bool {
	for s.at < len(s.data) && (s.data[s.at] == ' ' || s.data[s.at] == '\t' || s.data[s.at] == '\n' || s.data[s.at] == '\r') {
		s.at++
	}
	if s.at == len(s.data) || s.data[s.at] != b {
		return false
	}
	s.at++
	return true
}

// name steps over a string, and returns what is between its quotes.
func (s *scanner) name() []byte {
	if !s.next('"') {
		s.at = len(s.data)
		return nil
	}
	start := s.at
	for ; s.at < len(s.data); s.at++ {
		switch s.data[s.at] {
		case '\\':
			s.at++
		case '"':
			s.at++
			return s.data[start : s.at-1]
		}
	}
	s.at = len(s.data)
	return nil
}

// skip steps over a value of any kind.
func (s *scanner) skip() {
	for depth := 0; s.at < len(s.data); {
		switch s.data[s.at] {
		case '"':
			s.name()
			if depth == 0 {
				return
			}
			continue
		case '{', '[':
			depth++
		case '}', ']':
			if depth--; depth < 0 { // the end of what has the value
				return
			}
			if depth == 0 {
				s.at++
				return
			}
		case ',':
			if depth == 0 {
				return
			}
		}
		s.at++
	}
}

// differsInCase reports whether encoding/json would take a name for that of a member.
func differsInCase(name []byte, members map[string]reflect.Type) bool {
	text := string(name)
	if bytes.IndexByte(name, '\\') >= 0 {
		if json.Unmarshal([]byte(`"`+text+`"`), &text) != nil {
			return false
		}
		if _, known := members[text]; known {
			return false
		}
	}
	for member := range members {
		if strings.EqualFold(text, member) {
			return true
		}
	}
	return false
}

var known sync.Map // of reflect.Type: its members

// membersOf returns the members of a struct in JSON, with their types.
func membersOf(t reflect.Type) map[string]reflect.Type {
	if m, ok := known.Load(t); ok {
		return m.(map[string]reflect.Type)
	}
	members := map[string]reflect.Type{}
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "" {
			name = f.Name
		}
		if f.IsExported() && !f.Anonymous {
			members[name] = f.Type
		}
	}
	known.Store(t, members)
	return members
}
