package accesslint

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// requireJoin reports an EXISTS that accepts any membership of the actor, although a membership
// belongs to the judged row or to its parent. For a board, that is
//
//	EXISTS (SELECT 1 FROM members WHERE user_id = $actor.id)
//
// if members.workspace_id refers to the board's workspace, and the subquery does not test it. A
// table of administrators has no such foreign key. The scope is the one within the subquery.
func (w *keyWalk) requireJoin(s *syntax.Selection, in keyScope) {
	judged := w.schema.Table(w.place.Table)
	read := columnsRead(s, in)
	// A table with one row for each user describes that user, as a flag for administrators does.
	if judged == nil || read.joins || read.user.name == "" || w.isKey(read.user) {
		return
	}
	for _, fk := range w.schema.ForeignKeys(read.user.table) {
		isParent := func(own sqlinfo.ForeignKey) bool { return own.Target == fk.Target }
		isOwn := fk.Target == judged.Identity() && w.place.Key != "insert" // A new row has no members.
		isUser := func(c tableColumn) bool { return c.table == fk.Target }
		isTested := func(name string) bool { return slices.Contains(read.own, tableColumn{read.user.table, name}) }
		links := isOwn || slices.ContainsFunc(w.schema.ForeignKeys(judged.Identity()), isParent)
		if links && !slices.ContainsFunc(fk.Columns, isTested) && !slices.ContainsFunc(w.origins(read.user), isUser) {
			w.warn(CodeUnjoined,
				fmt.Sprintf("has an EXISTS over %s that names no column of %s, so a member of any row of %s passes it",
					read.user.table.Table, judged.Table, fk.Target.Table),
				fmt.Sprintf("in the subquery, compare %s with the outer row, and put the table's name before the outer column", fk.Columns[0]))
			return
		}
	}
}

// subqueryColumns are the columns that a subquery reads.
type subqueryColumns struct {
	own   []tableColumn // of its own tables
	user  tableColumn   // the one that it compares with $actor.id, if any
	joins bool          // whether it also reads a column of another table
}

func columnsRead(s *syntax.Selection, in keyScope) (read subqueryColumns) {
	isOuter := func(t aliased) bool { return t.depth < in.depth }
	own := keyScope{tables: slices.DeleteFunc(slices.Clone(in.tables), isOuter)}
	conditions := *s
	conditions.Result = nil
	syntax.Inspect(&conditions, func(node any) bool {
		switch n := node.(type) {
		case syntax.Test:
			if n.Op != "=" {
				break
			}
			left, right := own.resolve(n.Left), own.resolve(n.Args[0])
			if isActorID(n.Left) || isActorID(n.Args[0]) {
				read.user = cmp.Or(left, right)
			}
			return left != right || left.name == "" // A column that is compared with itself is not tested.
		case syntax.Operand:
			if column := own.resolve(n); column.name != "" {
				read.own = append(read.own, column)
			} else if n.Kind == syntax.IsColumn && n.Call == nil || in.resolve(n).name != "" {
				read.joins = true
			}
		}
		return true
	})
	return read
}

func isActorID(o syntax.Operand) bool { return o.Kind == syntax.IsParam && "$"+o.Text == actorID }
