package sqltext

import (
	"iter"
	"slices"
)

// Tokens is a statement or a part of one. Its methods find brackets, keywords and lists, and expect
// that comments have been removed. They know no grammar and accept any tokens, so each caller
// decides what to do about SQL that it does not understand.
//
// A list is flat as [Lex] returns it, with a token for each bracket. After [Tokens.Nest], an
// opening bracket stands for its whole group. The methods serve both forms.
type Tokens []Token

// WithoutComments removes the comments in place, and returns the shortened list.
func (ts Tokens) WithoutComments() Tokens {
	return slices.DeleteFunc(ts, func(t Token) bool { return t.Kind == Comment })
}

// At returns the token at a position, or the zero token if the list has no such position.
func (ts Tokens) At(i int) Token {
	if i < 0 || i >= len(ts) {
		return Token{}
	}
	return ts[i]
}

// From returns the tokens from a position on. There are none if the position is past the end.
func (ts Tokens) From(i int) Tokens { return ts[min(i, len(ts)):] }

// In returns the part of the source from the first token to the last.
func (ts Tokens) In(source string) string { return source[ts.At(0).Pos:ts.At(len(ts)-1).End()] }

// Has reports whether the token at a position is one of some keywords or symbols. A word after a
// dot or after AS is a name, whatever its spelling. The FROM of IS DISTINCT FROM does not count
// either, since it begins no clause. [Token.IsAny] tests the spelling alone.
func (ts Tokens) Has(i int, words ...string) bool {
	if i < 0 || i >= len(ts) || !ts[i].IsAny(words...) {
		return false
	}
	if ts[i].Kind != Word {
		return true
	}
	isOperator := ts[i].Is("from") && ts.Has(i-1, "distinct")
	// The word before may itself be a name, as in SELECT 1 AS as FROM t.
	isLabel := ts.isUnqualified(i-1, "as") && !ts.isUnqualified(i-2, "as")
	return !ts.At(i-1).Is(".") && !isLabel && !isOperator
}

func (ts Tokens) isUnqualified(i int, word string) bool {
	return ts.At(i).Is(word) && !ts.At(i-1).Is(".")
}

// Spells reports whether the tokens from a position on begin with a sequence of words and symbols.
func (ts Tokens) Spells(i int, words ...string) bool {
	for n, word := range words {
		if !ts.At(i + n).Is(word) {
			return false
		}
	}
	return true
}

// Mentions reports whether any token is spelled as one of some words or symbols. In a flat list,
// that includes the tokens in brackets.
func (ts Tokens) Mentions(words ...string) bool {
	return slices.ContainsFunc(ts, func(t Token) bool { return t.IsAny(words...) })
}

// Closing returns the position of the last token of the group that opens at a position, or the
// length of the list if the group does not end. Any other token is a group of one.
func (ts Tokens) Closing(open int) int {
	depth := 0
	for i := open; i < len(ts); i++ {
		depth += ts.At(i).depthChange()
		if depth <= 0 {
			return i
		}
	}
	return len(ts)
}

// Opening returns the position of the innermost bracket that is open before a position, or -1.
func (ts Tokens) Opening(at int) int {
	depth := 0
	for i := at - 1; i >= 0; i-- {
		depth += ts.At(i).depthChange()
		if depth > 0 {
			return i
		}
	}
	return -1
}

// CutParentheses returns the tokens in the parentheses at the start, and the tokens after them.
// Without such parentheses, inside is nil and rest is the whole list.
func (ts Tokens) CutParentheses() (inside, rest Tokens) {
	if !ts.At(0).Is("(") {
		return nil, ts
	}
	if ts[0].inner != nil {
		return ts[0].Inner(), ts[1:]
	}
	end := ts.Closing(0)
	return ts[1:end], ts.From(end + 1)
}

// Index returns the position of the first of some keywords or symbols outside brackets, or -1.
// It looks inside a CASE, so that no clause can hide behind a column with the label case.
func (ts Tokens) Index(words ...string) int {
	for i := 0; i < len(ts); i = ts.Closing(i) + 1 {
		if ts.Has(i, words...) {
			return i
		}
	}
	return -1
}

// Contains reports whether [Tokens.Index] finds one of some keywords or symbols.
func (ts Tokens) Contains(words ...string) bool { return ts.Index(words...) >= 0 }

// Cut returns the tokens before and after the one that [Tokens.Index] finds. If it finds none,
// before is the whole list and after is nil.
func (ts Tokens) Cut(words ...string) (before, after Tokens) {
	i := ts.Index(words...)
	if i < 0 {
		return ts, nil
	}
	return ts[:i], ts[i+1:]
}

// Before returns the first result of [Tokens.Cut].
func (ts Tokens) Before(words ...string) Tokens {
	before, _ := ts.Cut(words...)
	return before
}

// After returns the second result of [Tokens.Cut].
func (ts Tokens) After(words ...string) Tokens {
	_, after := ts.Cut(words...)
	return after
}

// Skip returns the list without any of some words or symbols at its start.
func (ts Tokens) Skip(words ...string) Tokens {
	for ts.At(0).IsAny(words...) {
		ts = ts[1:]
	}
	return ts
}

// TopLevel yields the positions, from one on, of the tokens that can separate two operands. A group
// in brackets and a CASE are each yielded by their first token, and the AND of a BETWEEN is left
// out. Neither CASE nor BETWEEN reaches past a comma, a semicolon or the end of its group.
func (ts Tokens) TopLevel(from int) iter.Seq[int] {
	return func(yield func(int) bool) {
		cases, betweens := 0, 0
		for i := from; i < len(ts); i = ts.Closing(i) + 1 {
			isInside := cases > 0
			switch {
			case ts.Has(i, ",", ";", ")", "]"):
				cases, betweens = 0, 0
				isInside = false
			case ts.Has(i, "case"):
				cases++
			case cases > 0 && ts.Has(i, "end"):
				cases--
			case cases == 0 && ts.Has(i, "between"):
				betweens++
			case cases == 0 && betweens > 0 && ts.Has(i, "and"):
				betweens--
				isInside = true
			}
			if !isInside && !yield(i) {
				return
			}
		}
	}
}

// Split cuts the list at each of some keywords or symbols among [Tokens.TopLevel]. It returns at
// least one part, which may be empty.
func (ts Tokens) Split(words ...string) (parts []Tokens) {
	start := 0
	for i := range ts.TopLevel(0) {
		if ts.Has(i, words...) {
			parts = append(parts, ts[start:i])
			start = i + 1
		}
	}
	return append(parts, ts[start:])
}

// Items cuts a list at its commas. An empty list has no items.
func (ts Tokens) Items() []Tokens {
	if len(ts) == 0 {
		return nil
	}
	return ts.Split(",")
}

// Dotted returns the parts of a name such as public.tasks.id at the start, and the tokens after it.
// parts is nil if the list begins with no name.
func (ts Tokens) Dotted() (parts []string, rest Tokens) {
	for ts.At(0).IsName() {
		parts = append(parts, ts[0].Text)
		if !ts.At(1).Is(".") || !ts.At(2).IsName() {
			return parts, ts[1:]
		}
		ts = ts[2:]
	}
	return nil, ts
}

// Nest returns the outermost level of a flat list, which it overwrites. Each opening bracket gets
// its group as [Token.Inner], and its closing bracket is dropped. So a pass over one level costs
// nothing for the levels below it.
//
// If a group does not end, ok is false and that group is empty. If groups lie more than maxDepth
// deep, ok is false and the result is nil.
func (ts Tokens) Nest(maxDepth int) (nested Tokens, ok bool) {
	nested = ts[:0]
	var open []int                       // This has the position in nested of each unfinished group.
	finished := make(Tokens, 0, len(ts)) // All groups share this array.
	for _, t := range ts {
		if len(open) > maxDepth {
			return nil, false
		}
		if last := len(open) - 1; last >= 0 && t.depthChange() < 0 {
			bracket, start := open[last], len(finished)
			finished = append(finished, nested[bracket+1:]...)
			nested[bracket].inner = new(slices.Clip(finished[start:]))
			nested = nested[:bracket+1]
			open = open[:last]
			continue
		}
		if t.Opens() {
			open = append(open, len(nested))
		}
		nested = append(nested, t)
	}
	if len(open) > 0 {
		nested[open[0]].inner = new(Tokens)
		return nested[:open[0]+1], false
	}
	return nested, true
}
