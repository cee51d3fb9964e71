package accesslint

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/syntax"
	"github.com/tidewire/tidewire/internal/finding"
	"github.com/tidewire/tidewire/live/row"
)

// Schema describes the database for [WrongTables].
type Schema struct {
	// Table returns nil if there is no table of that name.
	Table       func(name string) *row.Table
	ForeignKeys func(row.Name) []sqlinfo.ForeignKey
}

// WrongTables finds each IN VISIBLE and IN WRITABLE whose column has a foreign key to something
// else than the entity's key. As for includes, it is enough that foreign keys lead from both to a
// common column, as from posts.user_id and profiles.id to users.id.
func WrongTables(cfg config.Config, schema Schema) []finding.Finding {
	w := &keyWalk{cfg: cfg, schema: schema}
	for _, c := range cfg.Conditions() {
		w.place = c
		w.calls = map[string]bool{}
		var root keyScope
		if t := schema.Table(c.Table); t != nil {
			root.tables = []aliased{{alias: t.Table, table: t}}
		}
		tree, _ := syntax.ParseCondition(c.SQL) // The compiler reports an error.
		w.walk(tree, root)
	}
	return w.found
}

// tableColumn names a column. The zero value stands for any other operand.
type tableColumn struct {
	table row.Name
	name  string
}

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
	cfg    config.Config
	schema Schema
	place  config.Condition
	calls  map[string]bool // the rules that it has entered from that place, with their arguments
	found  []finding.Finding
}

func (w *keyWalk) walk(root any, in keyScope) {
	syntax.Inspect(root, func(node any) bool {
		switch n := node.(type) {
		case *syntax.Selection:
			w.subquery(n, in)
			return false
		case syntax.Test:
			if called := calledRule(w.cfg.Rules, n); called >= 0 {
				w.call(w.cfg.Rules[called], n.Left.Call.Args, in)
			} else if len(n.Selects) > 0 && n.Selects[0].ByKey {
				w.compare(in.resolve(n.Left), entityNamed(w.cfg, n.Selects[0].From[0].Name.Text))
			}
		}
		return true
	})
}

func (w *keyWalk) subquery(s *syntax.Selection, in keyScope) {
	in.depth++
	for _, item := range s.From {
		name := strings.TrimPrefix(item.Schema.Text+"."+item.Name.Text, ".")
		if item.Visible {
			name = entityNamed(w.cfg, name).From
		}
		t := w.schema.Table(name)
		if t == nil {
			return
		}
		in.tables = append(slices.Clone(in.tables), aliased{item.Alias.Text, t, in.depth})
		w.walk(item.On, in)
	}
	w.walk(s.Where, in)
}

func (w *keyWalk) call(rule config.Rule, operands []syntax.Operand, in keyScope) {
	args := map[string]tableColumn{}
	for i := range min(len(operands), len(rule.Args)) {
		args[rule.Args[i]] = in.resolve(operands[i])
	}
	if call := fmt.Sprint(rule.Name, args); !w.calls[call] {
		w.calls[call] = true
		tree, _ := syntax.ParseCondition(rule.Where) // The compiler reports an error.
		w.walk(tree, keyScope{args: args})
	}
}

func (w *keyWalk) compare(column tableColumn, e config.Entity) {
	target := w.schema.Table(e.From)
	if column.name == "" || target == nil || len(target.Key) != 1 {
		return
	}
	key := tableColumn{target.Identity(), target.Columns[target.Key[0]].Name}
	ofColumn, ofKey := w.origins(column), w.origins(key)
	if len(ofColumn) == 1 || slices.ContainsFunc(ofColumn, func(c tableColumn) bool { return slices.Contains(ofKey, c) }) {
		return
	}
	referred := ofColumn[1]
	f := declaration{w.place.Kind, w.place.Name}.warn(CodeWrongTable,
		fmt.Sprintf("its %s looks for %s.%s among the keys of entity %q, but that column refers to %s.%s, so unrelated rows can match",
			w.place.Key, column.table.Table, column.name, e.Name, referred.table.Table, referred.name),
		"after IN VISIBLE or IN WRITABLE, name the entity whose primary key the column holds")
	if !slices.Contains(w.found, f) {
		w.found = append(w.found, f)
	}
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
