package declared

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/write/inputs"
)

// This file checks the shape of declarations, which needs no database. What a Go program can get
// wrong too is tested by the node's own types, which these checks call.

var errNoGuard = errors.New("guard is missing; want public, authenticated or an expression")

// CheckNames returns the first declaration that repeats a name within its kind, and its error.
func (c All) CheckNames() (Declaration, error) {
	isTaken := map[[2]string]bool{} // by kind and name
	for _, d := range c.Named() {
		for i, name := range append([]string{d.Name}, d.aliases...) {
			switch key := [2]string{d.Kind, name}; {
			case !isTaken[key]:
				isTaken[key] = true
			case i == 0:
				return d, errors.New("declared twice")
			default:
				return d, fmt.Errorf("the name %q is declared twice", name)
			}
		}
	}
	return Declaration{}, nil
}

// Check returns the first mistake of an entity that has a name.
func (e Entity) Check() error {
	switch {
	case e.From == "":
		return errors.New("from is missing: the table")
	case len(e.Columns) > 0 && len(e.Hide) > 0:
		return errors.New("columns and hide exclude each other")
	}
	return e.Definition().Check()
}

// Check returns the first mistake of a query.
func (q Query) Check(entities []Entity) error {
	switch {
	case q.SQL != "" && q.From+q.Entity != "":
		return errors.New("sql replaces entity and from; to choose among a table's entities, use entities")
	case q.Policy != "" && q.Definition().Derived():
		return errors.New("sql, group and values cannot apply a policy")
	case q.SQL == "" && (q.From == "") == (q.Entity == ""):
		return errors.New("want entity or from: the table")
	case q.Entity != "" && !slices.ContainsFunc(entities, func(e Entity) bool { return e.Name == q.Entity }):
		return fmt.Errorf("there is no entity %q", q.Entity)
	case strings.TrimSpace(q.Guard) == "":
		return errNoGuard
	case q.Limit < 0 || q.Limit > query.MaxLimit:
		return fmt.Errorf("limit is %d, want 0 to %d", q.Limit, query.MaxLimit)
	}
	if i := slices.IndexFunc(q.Input, func(p Param) bool { return p.Name == "" || p.Max < 0 }); i >= 0 {
		return fmt.Errorf("input[%d] needs a name, and max must not be negative", i)
	}
	return nil
}

// Check returns the first mistake of a mutation. engine is zero if there is no database.
func (m Mutation) Check(engine row.Engine) error {
	if _, err := inputs.Compile(m.Inputs()); err != nil {
		return err
	}
	def := m.Definition()
	isCall := m.Call != ""
	switch {
	case isCall && def.Kinds() != 0, !isCall && def.Kinds() != 1:
		return errors.New("want one of insert, upsert, update, increment, delete, steps, sql and call")
	case strings.TrimSpace(m.Guard) == "":
		return errNoGuard
	case isCall && (m.Entity != "" || m.Conflict != ""):
		return errors.New("a call has neither entity nor conflict: the backend performs the write")
	case slices.ContainsFunc(m.Webhooks, func(name string) bool { return name != "committed" }):
		return fmt.Errorf("webhooks has %q, want committed", m.Webhooks)
	case isCall && len(m.Webhooks) > 0:
		return errors.New("a call has no webhooks: the backend performs the write")
	case !slices.Contains([]string{"", LastWriteWins, ServerWins}, m.Conflict):
		return fmt.Errorf("conflict is %q, want %s or %s", m.Conflict, LastWriteWins, ServerWins)
	case isCall:
		return def.CheckOptions()
	}
	if err := def.Check(); err != nil {
		return err
	}
	if sqldialect.Check(engine) != nil || sqldialect.Of(engine).NoReturning {
		return nil
	}
	return def.CheckReturning(engine)
}
