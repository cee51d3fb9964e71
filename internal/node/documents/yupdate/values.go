package yupdate

import (
	"encoding/json"
	"slices"
)

// maxDepth bounds the nesting of values, which Yjs decodes and encodes recursively.
const maxDepth = 64

// The tags of Yjs's binary encoding of JavaScript values.
const (
	tagBytes = 116 + iota
	tagArray
	tagObject
	tagString
	tagTrue
	tagFalse
	tagBigInt
	tagFloat64
	tagFloat32
	tagInteger
	tagNull
	tagUndefined
)

// skipValue validates one value in the binary encoding.
func (r *Reader) skipValue(depth int) {
	if depth > maxDepth {
		r.fail("a value is nested more than %d levels deep", maxDepth)
		return
	}
	switch tag := r.byte(); tag {
	case tagUndefined, tagNull, tagTrue, tagFalse:
	case tagInteger:
		r.skipInteger()
	case tagFloat32:
		r.take(4)
	case tagFloat64, tagBigInt:
		r.take(8)
	case tagString:
		r.Text()
	case tagBytes:
		r.Bytes()
	case tagArray:
		for n := r.Count(); n > 0 && r.err == nil; n-- {
			r.skipValue(depth + 1)
		}
	case tagObject:
		for n := r.Count(); n > 0 && r.err == nil; n-- {
			// Yjs assigns the members one by one, so this key would replace the prototype.
			if string(r.Text()) == "__proto__" {
				r.fail("an object has the key __proto__")
			}
			r.skipValue(depth + 1)
		}
	default:
		r.fail("unknown value tag %d", tag)
	}
}

// skipInteger passes a signed integer. Eight bytes hold every integer that JavaScript can write.
func (r *Reader) skipInteger() {
	for range 8 {
		if r.byte() < 0x80 {
			return
		}
	}
	r.fail("an integer is too large")
}

var (
	// subdocumentOptions are those that Yjs writes. It passes all that it reads to a constructor.
	subdocumentOptions = []string{"gc", "autoLoad", "shouldLoad", "meta"}
	// yrsOptions are written only by Yrs. They are dropped, as Yjs drops them, because earlier
	// versions of this package cannot read an update that has one.
	yrsOptions = []string{"encoding", "collectionId"}
)

// readSubdocument returns the guid and the options of a subdocument.
func (r *Reader) readSubdocument() []byte {
	start := r.at
	r.Text()
	if r.byte() != tagObject {
		r.fail("the options of a subdocument are not an object")
	}
	head := r.since(start)
	var kept list
	for n := r.Count(); n > 0 && r.err == nil; n-- {
		optionStart := r.at
		name := string(r.Text())
		isKept := slices.Contains(subdocumentOptions, name)
		if !isKept && !slices.Contains(yrsOptions, name) {
			r.fail("unknown subdocument option %.32q", name)
		}
		r.skipValue(1)
		if isKept {
			kept.count++
			kept.data = append(kept.data, r.since(optionStart)...)
		}
	}
	return kept.appendTo(head)
}

// JSON reads a string that holds a JSON text.
func (r *Reader) JSON() []byte {
	text := r.Text()
	r.checkJSON(text)
	return text
}

func (r *Reader) checkJSON(text []byte) {
	if !json.Valid(text) {
		r.fail("a string is not JSON")
		return
	}
	depth, quoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '[' || c == '{':
			depth++
		case c == ']' || c == '}':
			depth--
		}
		if depth > maxDepth {
			r.fail("JSON is nested more than %d levels deep", maxDepth)
			return
		}
	}
}
