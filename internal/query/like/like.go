// Package like matches text with the patterns of LIKE and ILIKE, as PostgreSQL and SQLite do.
//
// Clients choose patterns, so the time of a match is bounded by the length of the text, and
// [Compile] rejects a pattern for which it would not be.
package like

import (
	"errors"
	"slices"
	"unicode/utf8"
)

// Pattern is the compiled pattern of a LIKE.
type Pattern struct {
	tokens []uint16 // bytes, one and many
	back   []uint16 // where to continue when a token does not match: see study
	Prefix string   // every match begins with it
	Fold   bool     // ignores the case of ASCII letters; the tokens are in lower case
	Cut    bool     // SQLite: text ends at a NUL byte
}

const (
	one  = 256 + iota // _
	many              // %
)

// maxLoose bounds a part behind a % that has a _. Such a part is compared from its start at each
// character of the text.
const maxLoose = 256

var (
	errEscapeEnd = errors.New("a pattern must not end in its escape character")
	errLoose     = errors.New("a part of a pattern behind a % has a _ and is longer than 256 bytes")
)

// Compile compiles a pattern. escape is empty if there is no escape character.
func Compile(text, escape string, fold bool) (*Pattern, error) {
	p := &Pattern{Fold: fold}
	plain := true
	literal := func(s string) {
		for i := range len(s) {
			b := s[i]
			if fold {
				b = lower(b)
			}
			p.tokens = append(p.tokens, uint16(b))
			if plain {
				p.Prefix += string([]byte{b})
			}
		}
	}
	for i := 0; i < len(text); {
		_, n := utf8.DecodeRuneInString(text[i:])
		ch := text[i : i+n]
		i += n
		switch {
		case ch == escape:
			if i == len(text) {
				return nil, errEscapeEnd
			}
			_, n = utf8.DecodeRuneInString(text[i:])
			literal(text[i : i+n])
			i += n
		case ch == "%":
			plain = false
			p.tokens = append(p.tokens, many)
		case ch == "_":
			plain = false
			p.tokens = append(p.tokens, one)
		default:
			literal(ch)
		}
	}
	return p, p.study()
}

// study prepares each part behind a % for a search that never goes back in the text (Knuth, Morris
// and Pratt). When a token does not match, back says which token to compare next. In a part with a
// _ it is 0: the search starts over, one character further on.
func (p *Pattern) study() error {
	p.back = make([]uint16, len(p.tokens)+1)
	for star, token := range p.tokens {
		if token != many {
			continue
		}
		part := p.tokens[star+1:]
		if end := slices.Index(part, many); end >= 0 {
			part = part[:end]
		}
		if slices.Contains(part, one) {
			if len(part) > maxLoose {
				return errLoose
			}
			continue
		}
		back := p.back[star+1 : star+2+len(part)]
		first := uint16(star + 1)
		back[0] = first
		for i, same := 1, 0; i <= len(part); i++ {
			back[i] = first + uint16(same)
			if i == len(part) {
				break
			}
			for same > 0 && part[i] != part[same] {
				same = int(back[same] - first)
			}
			if part[i] == part[same] {
				same++
			}
		}
	}
	return nil
}

func lower(b byte) byte {
	if b-'A' < 26 {
		b += 'a' - 'A'
	}
	return b
}

// char returns where the character at i ends. Text that is not UTF-8 is divided as in SQLite.
func char(s string, i int) int {
	b := s[i]
	i++
	if b >= 0xc0 {
		for i < len(s) && s[i]&0xc0 == 0x80 {
			i++
		}
	}
	return i
}

// Match reports whether a text matches. It only ever goes back to the last %, which is enough. Its
// time is proportional to the length of the text, whatever the pattern is. It allocates nothing.
func (p *Pattern) Match(s string) bool {
	at, star, retry := 0, -1, 0
	for i := 0; i < len(s); {
		b := s[i]
		if p.Cut && b == 0 {
			break
		}
		if p.Fold {
			b = lower(b)
		}
		switch {
		case at < len(p.tokens) && p.tokens[at] == many:
			star, retry = at, i
			at++
		case at < len(p.tokens) && p.tokens[at] == one:
			i = char(s, i)
			at++
		case at < len(p.tokens) && p.tokens[at] == uint16(b):
			i++
			at++
		case star >= 0 && p.back[at] > 0:
			if at == star+1 {
				i = char(s, i)
			}
			at = int(p.back[at])
		case star >= 0:
			retry = char(s, retry)
			i, at = retry, star+1
		default:
			return false
		}
	}
	for at < len(p.tokens) && p.tokens[at] == many {
		at++
	}
	return at == len(p.tokens)
}
