package like_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/query/like"
	"github.com/tidewire/tidewire/internal/testenv"
)

func match(text, pattern, escape string, fold bool) (bool, error) {
	p, err := like.Compile(pattern, escape, fold)
	if err != nil {
		return false, err
	}
	return p.Match(text), nil
}

// Shows S15.
func TestLikeMatchesAsTheDatabaseDoes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		text, pattern, escape string
		fold, want            bool
	}{
		{"", "", "", false, true},
		{"", "%", "", false, true},
		{"a", "", "", false, false},
		{"abc", "a%", "", false, true},
		{"abc", "%c", "", false, true},
		{"abc", "%b%", "", false, true},
		{"abc", "a_c", "", false, true},
		{"aéc", "a_c", "", false, true},
		{"a\nc", "a_c", "", false, true},
		{"a\nbc", "a%c", "", false, true},
		{"ABC", "abc", "", false, false},
		{"ABC", "abc", "", true, true},
		{"É", "é", "", true, false},
		{"a%", `a\%`, `\`, false, true},
		{"ab", `a\%`, `\`, false, false},
		{"a_", "a!_", "!", false, true},
		{`a\`, `a\`, "", false, true},
		{"aXbXc", "%X%X%", "", false, true},
		{"aaaaab", "%a_b", "", false, true},
		{"ab", "%a_b", "", false, false},
		{"日本語", "_本_", "", false, true},
		{"日本語", "__", "", false, false},
	} {
		got, err := match(c.text, c.pattern, c.escape, c.fold)
		if err != nil || got != c.want {
			t.Errorf("%q LIKE %q ESCAPE %q = %v, %v", c.text, c.pattern, c.escape, got, err)
		}
	}
	if _, err := match("a", `a\`, `\`, false); err == nil {
		t.Error("a pattern that ends in its escape character is taken")
	}
	// Matching only goes back to the last %, so a pattern with many of them is fast.
	if ok, _ := match(strings.Repeat("a", 20000), strings.Repeat("%a", 50)+"%b", "", false); ok {
		t.Error("a text without b matches")
	}
}

// Patterns of few letters cover all ways in which a pattern can contain parts of itself.
func TestPatternsMatchAsRegularExpressionsDo(t *testing.T) {
	t.Parallel()
	rng := testenv.NewRand(testenv.Seed(t), 1)
	build := func(most int, atoms ...string) (out string) {
		for range rng.IntN(most) {
			out += atoms[rng.IntN(len(atoms))]
		}
		return out
	}
	for range testenv.Size(10_000, 100_000) {
		pattern := build(12, "a", "a", "a", "b", "é", "%", "_")
		text := build(24, "a", "a", "a", "b", "é")
		re := regexp.MustCompile("^" + strings.NewReplacer("%", ".*", "_", ".").Replace(pattern) + "$")
		if got, err := match(text, pattern, "", false); err != nil || got != re.MatchString(text) {
			t.Fatalf("%q LIKE %q = %v, %v", text, pattern, got, err)
		}
	}
}
