// Package rulecost tells doctor and the console what the access rules of a compiled query cost in a
// large tenant.
package rulecost

import (
	"fmt"

	"github.com/tidewire/tidewire/internal/base/attach"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// Report describes how the engine applies the rules of one query.
type Report struct {
	// Lookups are the reads that the rules add to those of the declared query.
	Lookups []sqlinfo.Lookup
	Growing []Growth
}

// Growth is a table of a rule whose kept rows follow the size of the tenant, and not the screen.
type Growth struct {
	// Entity has the rule. It is empty for the rule of a query without one.
	Entity string
	Table  *row.Table
	Cause  Cause
	// Pinned are the columns that have few values in the kept rows. If they include a unique index,
	// which the compiler does not know, nothing grows.
	Pinned []int
	// Parent is the table of the rule that leads to this one through the columns Linked, or nil. If
	// those have a foreign key to Parent, which the compiler may not know, nothing grows.
	Parent *row.Table
	Linked []int
}

// String says what grows, and why.
func (g Growth) String() string {
	rule := "its rule"
	if g.Entity != "" {
		rule = fmt.Sprintf("the rule of %q", g.Entity)
	}
	return fmt.Sprintf("%s keeps rows of %s that no screen shows, so its cost grows with the tenant: %s",
		rule, g.Table.Table, g.Cause.Reason)
}

// Cause is why a rule is not decided from the shown rows, and how to rewrite it.
type Cause struct{ Reason, Fix string }

// The causes.
var (
	Clock = Cause{
		"it reads the clock",
		"filter the query by the column that the rule reads, as in where: project_id = $project, " +
			"or give access that expires an entity of its own",
	}
	Totals = Cause{
		"the database computes the result, so no row of it leads to this table",
		"filter the query by the column that the rule reads, as in where: project_id = $project",
	}
	NamedSet = Cause{
		"it reads a named set",
		"store the set's rows in a table, and read that with IN or EXISTS",
	}
	DatabaseOnly = Cause{
		"only the database can decide the rule or the order",
		"compare plain columns in the rule, and sort by a stored column",
	}
	HidesMost = Cause{
		"the include may hide most of its rows",
		"give the query's own entity a rule, or let the included entity inherit it, as in task_id IN VISIBLE task",
	}
	Unlinked = Cause{
		"no equality leads from the decided row to this table",
		"join it by equal columns of one type, and write NOT EXISTS in place of NOT IN",
	}
	WideLink = Cause{
		"neither the actor nor a key narrows this table",
		"give each way to get access its own branch of an OR, which starts from the actor's own rows, " +
			"as in org_id IN (SELECT org_id FROM members WHERE user_id = $actor.id)",
	}
)

type reporter[T any] interface {
	*T
	RuleCost() Report
}

// Of returns the report of a *query.Query. It compiles the query again, but asks no database.
func Of[T any, P reporter[T]](q attach.Holder[T]) Report { return P(attach.Of(q)).RuleCost() }
