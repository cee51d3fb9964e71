package accesslint

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// Schema describes the database.
type Schema struct {
	// Table returns nil if there is no table of that name.
	Table       func(name string) *row.Table
	ForeignKeys func(row.Name) []sqlinfo.ForeignKey
}

// WrongTables finds each test that compares the keys of different tables, and each EXISTS that
// lacks its join. As for includes, it is enough that foreign keys lead from both sides of an IN to
// a common column, as from posts.user_id and profiles.id to users.id.
func WrongTables(cfg declared.All, schema Schema) []finding.Finding {
	w := newKeyWalk(cfg, schema)
	w.walkConditions()
	return w.found
}

func newKeyWalk(cfg declared.All, schema Schema) *keyWalk {
	w := &keyWalk{cfg: cfg, schema: schema, tables: map[row.Name]*row.Table{}}
	w.userTables = sync.OnceValue(w.findUserTables)
	return w
}

func (w *keyWalk) walkConditions() {
	for _, c := range w.cfg.Conditions() {
		w.place = c
		w.calls = map[string]bool{}
		var root keyScope
		if t := w.schema.Table(c.Table); t != nil {
			w.tables[t.Identity()] = t
			root.tables = []aliased{{alias: t.Table, table: t}}
		}
		tree, _ := syntax.ParseCondition(c.SQL) // The compiler reports an error.
		w.walk(tree, root)
	}
}

// tableColumn names a column. The zero value stands for any other operand.
type tableColumn struct {
	table row.Name
	name  string
}

func (c tableColumn) String() string { return c.table.Table + "." + c.name }

// aliased is a table in a condition. Its depth counts the subqueries around it.
type aliased struct {
	alias string
	table *row.Table
	depth int
}

// keyScope has what the names in a condition can mean.
type keyScope struct {
	tables []aliased // the innermost last
	depth  int
	args   map[string]tableColumn // of the named rule that has been entered
	// negated means that an odd number of NOTs encloses the condition.
	negated bool
}

func (s keyScope) resolve(o syntax.Operand) tableColumn {
	if o.Kind == syntax.IsParam {
		return s.args[o.Text]
	}
	if o.Kind != syntax.IsColumn || o.Call != nil {
		return tableColumn{}
	}
	for _, t := range slices.Backward(s.tables) {
		qualifies := o.Table == "" || strings.EqualFold(o.Table, t.alias) || strings.EqualFold(o.Table, "outer") && t.depth < s.depth
		i := slices.IndexFunc(t.table.Columns, func(c row.Column) bool { return strings.EqualFold(c.Name, o.Text) })
		if qualifies && i >= 0 {
			return tableColumn{t.table.Identity(), t.table.Columns[i].Name}
		}
	}
	return tableColumn{}
}

// keyWalk visits conditions, and the named rules that they call.
type keyWalk struct {
	cfg    declared.All
	schema Schema
	tables map[row.Name]*row.Table // those that the conditions have named
	place  declared.Condition
	calls  map[string]bool // the rules that it has entered from that place, with their arguments
	found  []finding.Finding

	userTables func() []row.Name
}

func (w *keyWalk) walk(root any, in keyScope) {
	syntax.Inspect(root, func(node any) bool {
		switch n := node.(type) {
		case *syntax.Selection:
			w.subquery(n, syntax.Test{}, in)
			return false
		case syntax.Logical:
			if n.Op == "not" {
				w.walk(n.Args[0], in.negatedIf(true))
				return false
			}
		case syntax.Test:
			if n.Op == "=" {
				left, right := in.resolve(n.Left), in.resolve(n.Args[0])
				w.requireReference(left, right)
				w.requireReference(right, left)
				if isActorID(n.Left) || isActorID(n.Args[0]) {
					w.requireUser(cmp.Or(left, right))
				}
			}
			if called := calledRule(w.cfg.Rules, n); called >= 0 {
				w.call(w.cfg.Rules[called], n.Left.Call.Args, in)
			}
			for _, operand := range append([]syntax.Operand{n.Left}, n.Args...) {
				w.walk(operand, in)
			}
			for _, s := range n.Selects {
				w.subquery(s, n, in.negatedIf(n.Not))
			}
			return false
		}
		return true
	})
}

func (s keyScope) negatedIf(not bool) keyScope {
	s.negated = s.negated != not
	return s
}

// subquery examines a subquery of a test. The test of a scalar subquery is the zero value.
func (w *keyWalk) subquery(s *syntax.Selection, of syntax.Test, in keyScope) {
	left := in.resolve(of.Left)
	in.depth++
	for _, item := range s.From {
		name := strings.TrimPrefix(item.Schema.Text+"."+item.Name.Text, ".")
		if item.Visible {
			name = w.cfg.EntityNamed(name).From
		}
		t := w.schema.Table(name)
		if t == nil {
			return
		}
		w.tables[t.Identity()] = t
		in.tables = append(slices.Clone(in.tables), aliased{item.Alias.Text, t, in.depth})
		w.walk(item.On, in)
	}
	w.walk(s.Where, in)
	switch {
	case s.ByKey:
		w.compare(left, w.cfg.EntityNamed(s.From[0].Name.Text))
	case of.Op == "in" && s.Result != nil && isActorID(of.Left):
		w.requireUser(in.resolve(*s.Result))
	case of.Op == "in" && s.Result != nil:
		w.compareSelected(left, in.resolve(*s.Result))
	case of.Op == "exists" && !in.negated: // A ban without a join lets nobody in.
		w.requireJoin(s, in)
	}
}

func (w *keyWalk) call(rule declared.Rule, operands []syntax.Operand, in keyScope) {
	args := map[string]tableColumn{}
	for i := range min(len(operands), len(rule.Args)) {
		args[rule.Args[i]] = in.resolve(operands[i])
	}
	if call := fmt.Sprintf("%s %#v %t", rule.Name, args, in.negated); !w.calls[call] {
		w.calls[call] = true
		tree, _ := syntax.ParseCondition(rule.Where) // The compiler reports an error.
		w.walk(tree, keyScope{args: args, negated: in.negated})
	}
}

func (w *keyWalk) compare(column tableColumn, e declared.Entity) {
	target := w.schema.Table(e.From)
	if column.name == "" || target == nil || len(target.Key) != 1 {
		return
	}
	key := tableColumn{target.Identity(), target.Columns[target.Key[0]].Name}
	w.requireReference(column, key)
	if origins := w.origins(column); len(origins) > 1 && !w.areRelated(column, key) {
		w.warn(CodeWrongTable,
			fmt.Sprintf("looks for %s among the keys of entity %q, but that column refers to %s, so unrelated rows can match", column, e.Name, origins[1]),
			"after IN VISIBLE or IN WRITABLE, name the entity whose primary key the column holds")
	}
}

// compareSelected reports an IN whose subquery selects the keys of another table than its column
// holds. A column without a foreign key may hold anything, unless it is its table's id.
func (w *keyWalk) compareSelected(column, selected tableColumn) {
	refers := func(c tableColumn) bool { return len(w.origins(c)) > 1 }
	isKnown := func(c tableColumn) bool { return refers(c) || strings.EqualFold(c.name, "id") && w.isKey(c) }
	if column.name == "" || selected.name == "" || !isKnown(column) || !isKnown(selected) || w.areRelated(column, selected) {
		return
	}
	problem := fmt.Sprintf("looks for %s among the values of %s, which are the keys of another table, so unrelated rows can match", column, selected)
	for _, c := range w.tables[selected.table].Columns {
		if meant := (tableColumn{selected.table, c.Name}); refers(meant) && w.areRelated(column, meant) {
			w.warn(CodeWrongTable, problem, fmt.Sprintf("select %s in the subquery", meant))
			return
		}
	}
	if refers(column) {
		w.warn(CodeWrongTable, problem, fmt.Sprintf("select a column that holds values of %s", w.origins(column)[1]))
	}
	w.requireReference(column, selected)
}

// requireReference reports a table's own id that stands where one of its references was meant, as
// in id IN VISIBLE workspace on a table with a workspace_id.
func (w *keyWalk) requireReference(id, other tableColumn) {
	if !strings.EqualFold(id.name, "id") || other.name == "" || !w.isKey(id) || len(w.origins(id)) > 1 || w.areRelated(id, other) {
		return
	}
	for _, c := range w.tables[id.table].Columns {
		if meant := (tableColumn{id.table, c.Name}); len(w.origins(meant)) > 1 && w.areRelated(meant, other) {
			w.warn(CodeWrongTable,
				fmt.Sprintf("compares %s with %s, which holds the keys of another table, so unrelated rows can match", id, other),
				fmt.Sprintf("write %s in place of %s", meant.name, id.name))
			return
		}
	}
}

// warn reports a problem of the present condition once.
func (w *keyWalk) warn(code, problem, fix string) {
	f := declaration{w.place.Kind, w.place.Name}.warn(code, "its "+w.place.Key+" "+problem, fix)
	if !slices.Contains(w.found, f) {
		w.found = append(w.found, f)
	}
}

// isKey reports whether a column that a condition names is the whole primary key of its table.
func (w *keyWalk) isKey(c tableColumn) bool {
	t := w.tables[c.table]
	return len(t.Key) == 1 && t.Columns[t.Key[0]].Name == c.name
}

// areRelated reports whether foreign keys lead from two columns to a common one.
func (w *keyWalk) areRelated(a, b tableColumn) bool {
	ofB := w.origins(b)
	return slices.ContainsFunc(w.origins(a), func(c tableColumn) bool { return slices.Contains(ofB, c) })
}

// origins returns a column, and then those to which foreign keys lead from it, the nearest first.
func (w *keyWalk) origins(column tableColumn) []tableColumn {
	all := []tableColumn{column}
	for i := 0; i < len(all); i++ {
		for _, fk := range w.schema.ForeignKeys(all[i].table) {
			at := slices.Index(fk.Columns, all[i].name)
			if at >= 0 && !slices.Contains(all, tableColumn{fk.Target, fk.Targets[at]}) {
				all = append(all, tableColumn{fk.Target, fk.Targets[at]})
			}
		}
	}
	return all
}
