package syntax_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/query/syntax"
)

func parse(t *testing.T, text string) syntax.Expr {
	t.Helper()
	tree, err := syntax.ParseCondition(text)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return tree
}

// outline lists the operators and names of a tree, each operator before its arguments.
func outline(tree syntax.Expr) string {
	var words []string
	for _, node := range syntax.All[any](tree) {
		switch n := node.(type) {
		case syntax.Logical:
			words = append(words, n.Op)
		case syntax.Test:
			if n.Not {
				words = append(words, "!")
			}
			words = append(words, n.Op, n.Set)
		case syntax.Operand:
			words = append(words, n.Text)
		case syntax.FromItem:
			words = append(words, "from", n.Name.Text)
		}
	}
	return strings.Join(strings.Fields(strings.Join(words, " ")), " ")
}

func TestConditionsParseIntoTheirTrees(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ text, want string }{
		{"a OR b AND NOT c", "or a and b not c"},
		{"((a OR b)) AND c", "and or a b c"},
		{"(a) != -1", "<> a -1"},
		{"a <> ALL (ARRAY[1, 2])", "! in a 1 2"},
		{"a NOT IN SET banned", "! set banned a"},
		{"a BETWEEN 1 AND $b AND c", "and between a 1 b c"},
		{"f(a) IS FALSE", "and ! f a"},
		{"a -> 'b' ->> 'c' IS NULL", "null ->> -> a b c"},
		{"a IN WRITABLE doc", "in a from doc"},
		{"a IN (SELECT b FROM t JOIN u ON c WHERE d UNION SELECT e FROM v)", "in a b from t from u c d e from v"},
		{"(SELECT max(a) FROM t) > 1", "> select a from t 1"},
	} {
		if got := outline(parse(t, c.text)); got != c.want {
			t.Errorf("%s: tree = %q, want %q", c.text, got, c.want)
		}
	}
}

func TestErrorsSayWhereAndWhy(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ text, want string }{
		{"a b", `at 3: expected AND, OR or the end, not "b"`},
		{"a = $1", "at 5: a parameter is $ and a name"},
		{"a -- b", "at 3: comments are not supported"},
		{strings.Repeat("NOT ", 65) + "a", "at 257: more than 64 levels"},
		{strings.Repeat("a", syntax.MaxText+1), "at 65537: longer than 65536 bytes"},
	} {
		if tree, err := syntax.ParseCondition(c.text); tree != nil || err == nil || err.Error() != c.want {
			t.Errorf("ParseCondition(%.20q) = %v, %v, want the error %s", c.text, tree, err, c.want)
		}
	}
}

func TestAMonthAfterJanuaryEndsWithFebruary(t *testing.T) {
	t.Parallel()
	now := parse(t, "$now + interval '1 month 2 hours' > a").(syntax.Test).Left
	got := now.Shift.From(time.Date(2026, time.January, 31, 0, 0, 0, 0, time.UTC))
	if want := time.Date(2026, time.February, 28, 2, 0, 0, 0, time.UTC); !got.Equal(want) {
		t.Errorf("From = %v, want %v", got, want)
	}
}

func FuzzErrorsPointIntoTheText(f *testing.F) {
	for _, seed := range []string{`created DESC NULLS LAST, title COLLATE "C"`, "((", "a <> ALL", "NOT EXISTS (SELECT FROM t LIMIT", "a = 'b"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, ofCondition := syntax.ParseCondition(text)
		_, ofOrder := syntax.ParseOrder(text)
		for _, err := range []error{ofCondition, ofOrder} {
			invalid, ok := errors.AsType[*syntax.Error](err)
			if err != nil && (!ok || invalid.Pos < 0 || invalid.Pos > len(text)) {
				t.Errorf("%q: error = %v, want one with a position in the text", text, err)
			}
		}
	})
}
