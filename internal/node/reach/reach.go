// Package reach decides whether the rows that clients can reach are under a rule. It needs no
// database, so a node and `tidewire check` come to the same verdict. It holds two defaults:
//
//   - A table that a query, an include, a row guard or a mutation reaches has a rule, unless the
//     guard of that declaration is public.
//   - Without a write rule, users may change the rows that they see only if every branch of visible
//     tests the user. With "shared OR owner = $actor.id", anybody could otherwise delete a shared row.
//
// Subqueries and junction tables need no rule, since clients get none of their rows. The tables of
// a sql query are known only to the database, so the compiler checks them.
package reach

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
)

// Audience says whom the guard of a declaration admits.
type Audience uint8

const (
	// SignedIn is every user who has signed in.
	SignedIn Audience = iota
	// Chosen is the users whom the guard selects, such as administrators.
	Chosen
	// Everybody is the audience of the guard public, which states that its rows are open.
	Everybody
	// Nobody is the audience of a guard that denies every request.
	Nobody
)

// NeedsRules reports whether a declaration with this audience may reach only tables with a rule.
func (a Audience) NeedsRules() bool { return a == SignedIn || a == Chosen }

// Scope has the declarations that others can name.
type Scope struct {
	// Entity finds an entity. One that is not declared passes every check.
	Entity func(name string) (live.Entity, bool)
	Rules  map[string]query.Rule
	Sets   map[string]query.Set
}

// EntityError means that an entity lacks a rule which another declaration needs.
type EntityError struct {
	Entity string
	// Problem says what would leak, and what to write.
	Problem string
}

func (e *EntityError) Error() string { return fmt.Sprintf("entity %q: %s", e.Entity, e.Problem) }

// Query checks a query whose Entity is set if it has one. hasPolicy means that the query has a
// policy of its own.
func (s Scope) Query(def query.Definition, hasPolicy bool, audience Audience) error {
	if !audience.NeedsRules() || def.SQL != "" {
		return nil
	}
	shows := fmt.Sprintf("query %q would show its users", def.Name)
	switch {
	case isGiven(def.Visible) || hasPolicy:
	case def.Entity != "":
		if err := s.requireVisible(def.Entity, shows); err != nil {
			return err
		}
	case def.From != "":
		return fmt.Errorf("query %q: it has no rule, so it would show its users every row of %s: %s", def.Name, def.From, addVisible)
	}
	return s.includes(def.Name, def.Include)
}

func (s Scope) includes(queryName string, includes map[string]query.Include) error {
	for _, name := range slices.Sorted(maps.Keys(includes)) {
		_, entity, _ := includes[name].Target()
		reaches := fmt.Sprintf("the include %q of query %q could reach", name, queryName)
		if err := cmp.Or(s.requireVisible(entity, reaches), s.includes(queryName, includes[name].Include)); err != nil {
			return err
		}
	}
	return nil
}

// RowGuard checks the row guard of a pattern, which has an entity and perhaps a write condition.
func (s Scope) RowGuard(pattern, entity, write string, audience Audience) error {
	if audience == Nobody {
		return nil
	}
	subject := fmt.Sprintf("the row guard of %q", pattern)
	if audience.NeedsRules() {
		if err := s.requireVisible(entity, subject+" would admit its users for"); err != nil {
			return err
		}
	}
	if audience == Chosen {
		return nil
	}
	return s.requireWritables(subject, write)
}

const addVisible = `add a condition such as visible: user_id = $actor.id, or visible: "TRUE" if all users may have these rows`

// requireVisible returns an error if an entity has no rule for reading. effect is the beginning of
// a sentence that ends in "every row".
func (s Scope) requireVisible(name, effect string) error {
	e, declared := s.Entity(name)
	if !declared || isGiven(e.Visible) || e.Policy != nil || hasDatabaseRules(e) {
		return nil
	}
	return &EntityError{name, fmt.Sprintf("it has no rule, so %s every row of %s: %s", effect, e.From, addVisible)}
}

// hasDatabaseRules reports whether PostgreSQL's policies decide about an entity's reads and writes.
func hasDatabaseRules(e live.Entity) bool { return e.RowSecurity || e.ImportedPolicies != "" }

func isGiven(condition string) bool { return strings.TrimSpace(condition) != "" }
