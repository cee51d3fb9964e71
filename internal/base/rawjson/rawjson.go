// Package rawjson takes valid JSON apart without decoding its values.
package rawjson

import "bytes"

// Split returns the items of an array, or the names and values of an object in turn. They are
// parts of the text, without the white space around them. open is the expected bracket or brace.
func Split(text []byte, open byte) (parts [][]byte, ok bool) {
	text = bytes.TrimSpace(text)
	if len(text) < 2 || text[0] != open {
		return nil, false
	}
	inside := bytes.TrimSpace(text[1 : len(text)-1])
	for start := 0; start < len(inside); {
		end := ValueEnd(inside, start)
		parts = append(parts, bytes.TrimSpace(inside[start:end:end]))
		start = end + 1
	}
	return parts, true
}

// ValueEnd returns the end of the value that begins at text[i]. The text must be valid JSON.
func ValueEnd(text []byte, i int) int {
	depth := 0
	for ; i < len(text); i++ {
		switch text[i] {
		case '"':
			i = stringEnd(text, i) - 1
		case '{', '[':
			depth++
		case '}', ']':
			if depth == 0 {
				return i
			}
			depth--
		case ',', ':':
			if depth == 0 {
				return i
			}
		}
	}
	return len(text)
}

// stringEnd returns the index behind the string that begins at text[i].
func stringEnd(text []byte, i int) int {
	for {
		n := bytes.IndexByte(text[i+1:], '"')
		if n < 0 {
			return len(text)
		}
		i += n + 1
		escapes := 0
		for text[i-1-escapes] == '\\' {
			escapes++
		}
		if escapes%2 == 0 {
			return i + 1
		}
	}
}
