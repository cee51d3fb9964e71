package sqltext_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// spell writes a flat or a nested list with a space between its tokens.
func spell(ts sqltext.Tokens) string {
	var words []string
	for _, t := range ts {
		words = append(words, t.Raw)
		if t.Inner() == nil {
			continue
		}
		if len(t.Inner()) > 0 {
			words = append(words, spell(t.Inner()))
		}
		words = append(words, map[string]string{"(": ")", "[": "]"}[t.Raw])
	}
	return strings.Join(words, " ")
}

func spellParts(parts ...sqltext.Tokens) string {
	var texts []string
	for _, part := range parts {
		texts = append(texts, spell(part))
	}
	return strings.Join(texts, " | ")
}

func TestFlatAndNestedListsAreCutAlike(t *testing.T) {
	type cutter func(sqltext.Tokens) string
	cut := func(word string) cutter {
		return func(ts sqltext.Tokens) string { return spellParts(ts.Cut(word)) }
	}
	split := func(word string) cutter {
		return func(ts sqltext.Tokens) string { return spellParts(ts.Split(word)...) }
	}
	parentheses := func(ts sqltext.Tokens) string { return spellParts(ts.CutParentheses()) }
	dotted := func(ts sqltext.Tokens) string {
		parts, rest := ts.Dotted()
		return strings.Join(parts, "/") + " | " + spell(rest)
	}
	for _, c := range []struct {
		cut       cutter
		sql, want string
	}{
		{cut("from"), "a /* from */ FROM b from c", "a | b from c"},
		{cut("from"), `f(a from b) x[from] 'from' "from"`, `f ( a from b ) x [ from ] 'from' "from" | `},
		{cut("from"), "t.from AS from from b", "t . from AS from | b"},
		{cut("from"), "t.as from b", "t . as | b"},
		{cut("from"), "1 AS as from b", "1 AS as | b"},
		{cut("from"), "t.as AS from from b", "t . as AS from | b"},
		{cut("from"), "a is distinct from b from c", "a is distinct from b | c"},
		{cut("from"), "t.distinct from b", "t . distinct | b"},
		{cut("returning"), "1 case returning a end", "1 case | a end"},
		{cut("*"), "t.* x", "t . | x"},
		{split("and"), "", ""},
		{split("and"), "a and (b and c) and d", "a | ( b and c ) | d"},
		{split("and"), "a between 1 and 2 and b", "a between 1 and 2 | b"},
		{split("and"), "t.between and t.case and b", "t . between | t . case | b"},
		{split("and"), "case when case a when 1 then b end and c then d end and e", "case when case a when 1 then b end and c then d end | e"},
		{split("and"), "case when t.end and a between 1 and 2 then b end and c", "case when t . end and a between 1 and 2 then b end | c"},
		{split(","), "1 case, f(a, b), 2 end,", "1 case | f ( a , b ) | 2 end | "},
		{split(";"), "select 1 case; select 2", "select 1 case | select 2"},
		{split(")"), "select 1 case) from t", "select 1 case | from t"},
		{parentheses, "(a, (b)) c", "a , ( b ) | c"},
		{parentheses, "a (b)", " | a ( b )"},
		{dotted, `public."my tasks".id = 1`, "public/my tasks/id | = 1"},
		{dotted, "t.*", "t | . *"},
		{dotted, "'t'.a", " | 't' . a"},
	} {
		flat := sqltext.Significant(c.sql, postgres)
		nested, _ := slices.Clone(flat).Nest(10)
		if got := c.cut(flat); got != c.want {
			t.Errorf("flat %q gives %q, want %q", c.sql, got, c.want)
		}
		if got := c.cut(nested); got != c.want {
			t.Errorf("nested %q gives %q, want %q", c.sql, got, c.want)
		}
	}
}

func TestNestReportsOpenAndDeepGroups(t *testing.T) {
	for _, c := range []struct {
		sql  string
		size int
		ok   bool
	}{
		{"a (b [c]) ()", 3, true},
		{"a ) b", 3, true},
		{"a (b (c) d", 2, false},
		{"a (((b)))", 0, false},
	} {
		nested, ok := sqltext.Significant(c.sql, postgres).Nest(2)
		if len(nested) != c.size || ok != c.ok {
			t.Errorf("Nest of %q = %d tokens, %t, want %d, %t", c.sql, len(nested), ok, c.size, c.ok)
		}
	}
}

func FuzzTokens(f *testing.F) {
	f.Add("select t.as, f(a, b[1]) from t where a between 1 and 2 and case when b then c end")
	f.Add(") a, (b, [c")
	f.Fuzz(func(t *testing.T, sql string) {
		flat := sqltext.Significant(sql, postgres)
		for i, token := range flat {
			if end := flat.Closing(i); token.Opens() && end < len(flat) && flat.Opening(end) != i {
				t.Errorf("the bracket at %d closes at %d, which opens at %d", i, end, flat.Opening(end))
			}
		}
		parts := flat.Split(",", "and")
		if kept := len(slices.Concat(parts...)); kept+len(parts)-1 != len(flat) {
			t.Errorf("%d parts have %d of %d tokens", len(parts), kept, len(flat))
		}
		nested, ok := slices.Clone(flat).Nest(len(flat))
		if !ok {
			return
		}
		// Both forms must have their parts and their keywords at the same places of the text.
		startsAlike := func(a, b sqltext.Tokens) bool { return a.At(0).Pos == b.At(0).Pos }
		if other := nested.Split(",", "and"); !slices.EqualFunc(parts, other, startsAlike) {
			t.Errorf("the flat list has the parts %q, and the nested one %q", spellParts(parts...), spellParts(other...))
		}
		if !startsAlike(flat.After("from"), nested.After("from")) {
			t.Errorf("after FROM, the flat list has %q, and the nested one %q", spell(flat.After("from")), spell(nested.After("from")))
		}
	})
}
