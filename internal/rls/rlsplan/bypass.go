package rlsplan

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/survey"
)

// This file finds the policies that the statements of a query or a mutation get past. It follows
// their names through views and functions, and leaves out what triggers do.

func reachOfStatements(db *survey.Database, statements []string) *reach {
	r := newReach(db)
	r.withoutPolicies, r.writes = true, true
	for _, sql := range statements {
		// As in the body of a function, a name needs no schema.
		r.follow(sql, scope{function: &survey.Function{Schema: "public"}})
	}
	return r
}

// TablesOf returns the tables that some statements read or write.
func TablesOf(db *survey.Database, statements []string) []*survey.Table {
	return reachOfStatements(db, statements).tables
}

// OwnerAccess is a table with row-level security that is reached with the rights of an owner.
type OwnerAccess struct {
	Table *survey.Table
	// Through names the view or the function, and Fix says how it gets the rights of its caller.
	Through, Fix string
}

// OwnerAccesses returns what some statements get past even under a client role.
func OwnerAccesses(db *survey.Database, statements []string) (all []OwnerAccess) {
	for visited := range reachOfStatements(db, statements).visited {
		inner := newReach(db)
		inner.withoutPolicies, inner.writes = true, true
		var access OwnerAccess
		var definer string
		switch object := visited.object.(type) {
		case *survey.Table:
			if object.View == "" || object.Invoker {
				continue
			}
			inner.table(object, scope{})
			access.Through, access.Fix = "the view "+object.Name.String(), "ALTER VIEW "+object.SQL()+" SET (security_invoker = true)"
		case *survey.Function:
			if object.Definer == "" {
				continue
			}
			definer = object.Definer
			inner.call(object.Schema, object.Name, scope{})
			access.Through, access.Fix = "the function "+object.Schema+"."+object.Name, "make the function SECURITY INVOKER"
		}
		for _, t := range inner.tables {
			if t.RowSecurity && (definer == "" || slices.Contains(t.Bypass, definer)) {
				access.Table = t
				all = append(all, access)
			}
		}
	}
	return all
}
