package accesslint

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// Disconnected finds the subqueries with two tables that no condition connects. With
//
//	SELECT w.id FROM workspaces w, members m WHERE m.user_id = $actor.id
//
// a member of any workspace gets all of them. Two tables are also connected if each is compared
// with the same outer table or the same parameter.
func Disconnected(cfg declared.All) (found []finding.Finding) {
	for _, c := range cfg.Conditions() {
		tree, _ := syntax.ParseCondition(c.SQL) // The compiler reports an error.
		for _, s := range syntax.All[*syntax.Selection](tree) {
			if apart := firstDisconnected(s); apart > 0 {
				first, other := s.From[0].Name.Text, s.From[apart].Name.Text
				found = append(found, declaration{c.Kind, c.Name}.warn(CodeUnjoined,
					fmt.Sprintf("its %s has a subquery in which no condition connects %s and %s, so any row of one admits every row of the other", c.Key, first, other),
					fmt.Sprintf("compare a column of %s with a column of %s in that subquery", first, other)))
			}
		}
	}
	return slices.Compact(found)
}

// firstDisconnected returns the index of a table that is not connected with the first one, or -1.
func firstDisconnected(s *syntax.Selection) int {
	tests := outermostTests(s.Where)
	for _, item := range s.From {
		tests = append(tests, outermostTests(item.On)...)
	}
	var links [][]string
	for _, t := range tests {
		names := linkedNames(t)
		if len(names) > 1 && slices.Contains(names, unqualified) && len(columnsIn(t)) > 1 {
			return -1 // Only the database knows which tables this test connects.
		}
		links = append(links, slices.DeleteFunc(names, func(name string) bool { return name == unqualified }))
	}
	connected := []string{aliasOf(s.From[0])}
	for i := 0; i < len(connected); i++ {
		for _, link := range links {
			if slices.Contains(link, connected[i]) {
				isKnown := func(name string) bool { return slices.Contains(connected, name) }
				connected = append(connected, slices.DeleteFunc(slices.Clone(link), isKnown)...)
			}
		}
	}
	return slices.IndexFunc(s.From, func(item syntax.FromItem) bool { return !slices.Contains(connected, aliasOf(item)) })
}

// unqualified stands for the table of a column that does not name it.
const unqualified = ""

// linkedNames returns the table of each column in a test, and its parameters.
func linkedNames(t syntax.Test) (names []string) {
	for _, o := range syntax.All[syntax.Operand](t) {
		if o.Kind == syntax.IsParam {
			names = append(names, "$"+o.Text)
		} else if isColumn(o) {
			names = append(names, strings.ToLower(o.Table))
		}
	}
	return names
}

func isColumn(o syntax.Operand) bool { return o.Kind == syntax.IsColumn && o.Call == nil }

func aliasOf(item syntax.FromItem) string { return strings.ToLower(item.Alias.Text) }

// outermostTests returns the tests of a condition, without those in its subqueries.
func outermostTests(e syntax.Expr) (tests []syntax.Test) {
	syntax.Inspect(e, func(node any) bool {
		t, isTest := node.(syntax.Test)
		if isTest {
			tests = append(tests, t)
		}
		return !isTest
	})
	return tests
}
