package row

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// maxDepth bounds the nesting of JSON that is made canonical.
const maxDepth = 1000

// CanonicalJSON returns a JSON text in the form of RFC 8785, which is what JSON.stringify writes
// when keys are sorted. Numbers are rounded to float64, as in JavaScript. A number beyond the range
// of float64 is an error. Of several equal keys, the last one counts.
func CanonicalJSON(raw []byte) ([]byte, error) {
	if !json.Valid(raw) {
		return nil, errJSON
	}
	c := canonicalizer{s: raw, strict: true}
	return c.value(nil, 0)
}

// CanonicalRow returns the canonical form of a row, a JSON object, for its checksum. A client in
// JavaScript makes the same text from the row that it has parsed, whatever json columns contain: a
// number beyond the range of float64 is null there.
func CanonicalRow(object []byte) []byte {
	if !json.Valid(object) {
		return object
	}
	c := canonicalizer{s: object}
	out, _ := c.value(make([]byte, 0, len(object)), 0) // only a strict canonicalizer fails
	return out
}

// canonicalizer reads valid JSON.
type canonicalizer struct {
	s      []byte
	i      int
	strict bool

	members []canonicalMember // of the objects that are open, innermost last
	scratch []byte            // holds an object while its members are put in order
}

// canonicalMember is a member of an object whose canonical text has been written.
type canonicalMember struct {
	name     []byte // the literal of the input
	plain    bool   // name is ASCII without escapes, so its bytes sort as its UTF-16 does
	from, to int    // where the name and the value are in the output
}

func compareNames(a, b canonicalMember) int {
	if a.plain && b.plain {
		return bytes.Compare(a.name, b.name)
	}
	return slices.Compare(units(a.name), units(b.name))
}

func isPlainName(literal []byte) bool {
	return !slices.ContainsFunc(literal, func(b byte) bool { return b == '\\' || b >= utf8.RuneSelf })
}

// isShortInteger reports whether a number is an integer that float64 holds exactly, other than -0.
func isShortInteger(word []byte) bool {
	return len(word) <= 15 && !bytes.ContainsAny(word, ".eE") && string(word) != "-0"
}

// next skips spaces and returns the byte behind them.
func (c *canonicalizer) next() byte {
	for c.s[c.i] <= ' ' {
		c.i++
	}
	return c.s[c.i]
}

func (c *canonicalizer) value(dst []byte, depth int) ([]byte, error) {
	if c.strict && depth > maxDepth {
		return nil, fmt.Errorf("%w: nested too deep", errJSON)
	}
	switch c.next() {
	case '{':
		return c.object(dst, depth+1)
	case '[':
		return c.array(dst, depth+1)
	case '"':
		return appendLiteral(dst, c.literal()), nil
	}
	from := c.i
	for c.i < len(c.s) && c.s[c.i] > ' ' && c.s[c.i] != ',' && c.s[c.i] != ']' && c.s[c.i] != '}' {
		c.i++
	}
	word := c.s[from:c.i]
	if word[0] >= 'a' || isShortInteger(word) { // true, false and null begin with a letter
		return append(dst, word...), nil
	}
	f, err := strconv.ParseFloat(string(word), 64)
	switch {
	case err == nil:
		return appendFloat(dst, f, 64), nil
	case c.strict:
		return nil, fmt.Errorf("%w: number %s", errJSON, clip(string(word)))
	}
	return append(dst, "null"...), nil
}

func (c *canonicalizer) array(dst []byte, depth int) (_ []byte, err error) {
	dst = append(dst, '[')
	for c.i++; c.next() != ']'; {
		if c.s[c.i] == ',' {
			c.i++
			dst = append(dst, ',')
		}
		if dst, err = c.value(dst, depth); err != nil {
			return nil, err
		}
	}
	c.i++
	return append(dst, ']'), nil
}

// object writes the members as they come, and then puts them in order.
func (c *canonicalizer) object(dst []byte, depth int) (_ []byte, err error) {
	start, first := len(dst), len(c.members)
	for c.i++; c.next() != '}'; {
		if c.s[c.i] == ',' {
			c.i++
			c.next()
		}
		m := canonicalMember{name: c.literal(), from: len(dst)}
		m.plain = isPlainName(m.name)
		c.next()
		c.i++ // the colon
		dst = append(appendLiteral(dst, m.name), ':')
		dst, err = c.value(dst, depth)
		if err != nil {
			return nil, err
		}
		m.to = len(dst)
		c.members = append(c.members, m)
	}
	c.i++
	members := c.members[first:]
	c.members = c.members[:first]
	slices.SortStableFunc(members, compareNames)
	c.scratch = append(c.scratch[:0], dst[start:]...)
	dst = append(dst[:start], '{')
	for i, m := range members {
		if i+1 < len(members) && compareNames(m, members[i+1]) == 0 {
			continue
		}
		if len(dst) > start+1 {
			dst = append(dst, ',')
		}
		dst = append(dst, c.scratch[m.from-start:m.to-start]...)
	}
	return append(dst, '}'), nil
}

// literal returns the text between the quotes of a string.
func (c *canonicalizer) literal() []byte {
	from := c.i + 1
	for c.i = from; ; c.i++ {
		c.i += bytes.IndexByte(c.s[c.i:], '"')
		escapes := 0
		for c.s[c.i-1-escapes] == '\\' {
			escapes++
		}
		if escapes%2 == 0 {
			c.i++
			return c.s[from : c.i-1]
		}
	}
}

func appendLiteral(dst, literal []byte) []byte {
	if !isCanonicalLiteral(literal) {
		return appendUnits(dst, units(literal))
	}
	dst = append(dst, '"')
	dst = append(dst, literal...)
	return append(dst, '"')
}

// isCanonicalLiteral reports whether a literal is UTF-8 with only the short escapes that
// JSON.stringify writes too.
func isCanonicalLiteral(literal []byte) bool {
	for rest := literal; ; {
		i := bytes.IndexByte(rest, '\\')
		if i < 0 {
			return utf8.Valid(literal)
		}
		if rest[i+1] == 'u' || rest[i+1] == '/' {
			return false
		}
		rest = rest[i+2:]
	}
}

// units decodes a literal into UTF-16, as JavaScript does. Escapes can make halves of surrogate
// pairs.
func units(literal []byte) []uint16 {
	out := make([]uint16, 0, len(literal))
	for i := 0; i < len(literal); {
		if literal[i] != '\\' {
			r, n := utf8.DecodeRune(literal[i:])
			out, i = utf16.AppendRune(out, r), i+n
			continue
		}
		if literal[i+1] == 'u' {
			u, _ := strconv.ParseUint(string(literal[i+2:i+6]), 16, 16)
			out, i = append(out, uint16(u)), i+6
			continue
		}
		b := literal[i+1]
		if at := bytes.IndexByte([]byte("btnfr"), b); at >= 0 {
			b = "\b\t\n\f\r"[at]
		}
		out, i = append(out, uint16(b)), i+2
	}
	return out
}

// appendUnits writes UTF-16 as JSON.stringify does, which escapes halves of surrogate pairs.
func appendUnits(dst []byte, text []uint16) []byte {
	lone := func(i int) bool {
		if !utf16.IsSurrogate(rune(text[i])) {
			return false
		}
		other := i + 1 // of a pair
		if text[i] >= 0xdc00 {
			other = i - 1
		}
		return other < 0 || other == len(text) ||
			utf16.DecodeRune(rune(text[min(i, other)]), rune(text[max(i, other)])) == utf8.RuneError
	}
	dst = append(dst, '"')
	for from, i := 0, 0; i <= len(text); i++ {
		if i < len(text) && !lone(i) {
			continue
		}
		part := appendString(nil, string(utf16.Decode(text[from:i])))
		dst = append(dst, part[1:len(part)-1]...)
		if i < len(text) {
			dst = fmt.Appendf(dst, `\u%04x`, text[i])
		}
		from = i + 1
	}
	return append(dst, '"')
}
