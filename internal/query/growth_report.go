package query

import (
	"fmt"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// RuleCost describes what the access rules of one query cost in a large tenant.
type RuleCost struct {
	// Lookups are the reads that the rules add to those of the declared query.
	Lookups []sqlinfo.Lookup
	Growing []Growth
}

// Growth is a table of a rule whose kept rows follow the size of the tenant, and not the screen.
type Growth struct {
	// Entity has the rule. It is empty for the rule of a query without one.
	Entity string
	Table  *row.Table
	Cause  GrowthCause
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

// GrowthCause is why a rule is not decided from the shown rows, and how to rewrite it.
type GrowthCause struct{ Reason, Fix string }

// The causes.
var (
	CauseClock = GrowthCause{
		"it reads the clock",
		"filter the query by the column that the rule reads, as in where: project_id = $project, " +
			"or give access that expires an entity of its own",
	}
	CauseTotals = GrowthCause{
		"the database computes the result, so no row of it leads to this table",
		"filter the query by the column that the rule reads, as in where: project_id = $project",
	}
	CauseNamedSet = GrowthCause{
		"it reads a named set",
		"store the set's rows in a table, and read that with IN or EXISTS",
	}
	CauseDatabaseOnly = GrowthCause{
		"only the database can decide the rule or the order",
		"compare plain columns in the rule, and sort by a stored column",
	}
	CauseHidesMost = GrowthCause{
		"the include may hide most of its rows",
		"give the query's own entity a rule, or let the included entity inherit it, as in task_id IN VISIBLE task",
	}
	CauseUnlinked = GrowthCause{
		"no equality leads from the decided row to this table",
		"join it by equal columns of one type, and write NOT EXISTS in place of NOT IN",
	}
	CauseWideLink = GrowthCause{
		"neither the actor nor a key narrows this table",
		"give each way to get access its own branch of an OR, which starts from the actor's own rows, " +
			"as in org_id IN (SELECT org_id FROM members WHERE user_id = $actor.id)",
	}
)
