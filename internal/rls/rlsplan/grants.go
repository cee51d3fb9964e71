package rlsplan

import (
	"fmt"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// A translated query runs as Tidewire's role, so PostgreSQL does not check the grants of the
// client's role. This file makes that check from the survey, by PostgreSQL's rules:
//
//   - A relation that the query names takes USAGE on its schema, and SELECT on the columns that are
//     read. If none is read, as by count(*), any column will do.
//   - A relation that a view with security_invoker names takes SELECT but no USAGE, even if that
//     view is within one that has its owner's rights.
//   - A relation that any other view names takes nothing.

// Ungranted is an access for which a role lacks a grant.
type Ungranted struct {
	role     string
	relation row.Name
	column   string // empty if the role may read none
	schema   bool   // the role lacks USAGE
}

func (u *Ungranted) Error() string {
	switch {
	case u.schema:
		return fmt.Sprintf("the role %s may not use the schema of %s", u.role, u.relation)
	case u.column != "":
		return fmt.Sprintf("the role %s may not read %s.%s", u.role, u.relation, u.column)
	}
	return fmt.Sprintf("the role %s may not read %s", u.role, u.relation)
}

func (u *Ungranted) finding(code, consequence string) finding.Finding {
	table := survey.Table{Name: u.relation}
	privilege := "SELECT ON " + table.SQL()
	if u.schema {
		privilege = "USAGE ON SCHEMA " + survey.Quote(u.relation.Schema)
	} else if u.column != "" {
		privilege = "SELECT (" + survey.Quote(u.column) + ") ON " + table.SQL()
	}
	return finding.Finding{
		Code: code, Message: u.Error() + ", so " + consequence,
		Fix: fmt.Sprintf("GRANT %s TO %s, or set unfiltered: true on the query if every subscriber may read that", privilege, survey.Quote(u.role)),
	}
}

// AccessNeeds returns the needs whose plans change when the verdict on some accesses may.
func AccessNeeds(accesses []sqlinfo.Access) (needs []Need) {
	for _, a := range accesses {
		if a.Entity != "" { // Its own plan has the columns.
			continue
		}
		for _, name := range []row.Name{a.Relation, a.Within, a.Table} {
			if need := TableNeed(name); name != (row.Name{}) && !slices.Contains(needs, need) {
				needs = append(needs, need)
			}
		}
	}
	return needs
}

// Predates reports whether a need is for a relation that the set's survey does not have.
func (s *Set) Predates(need Need) bool {
	_, found := s.Survey().ReadGrantsOf(need.Table)
	return need.Table != (row.Name{}) && !found
}

// LacksColumn reports whether an access depends on the grant of a column that the set's survey does
// not have.
func (s *Set) LacksColumn(a sqlinfo.Access) bool {
	if s == nil || s.Outdated || a.Column == "" {
		return false
	}
	grants, _ := s.Survey().ReadGrantsOf(a.Relation)
	_, found := grants.Columns[a.Column]
	return grants.Columns != nil && !found
}

// ReadGrants returns the grants of a table or a view. The set may be nil.
func (s *Set) ReadGrants(relation row.Name) survey.ReadGrants {
	grants, _ := s.surveyOrNone().ReadGrantsOf(relation)
	return grants
}

// surveyOrNone returns an empty survey, and so no grants, for a role that is no longer allowed.
func (s *Set) surveyOrNone() *survey.Database {
	if s == nil || s.planner == nil {
		return &survey.Database{}
	}
	return s.Survey()
}

// Ungranted returns the first of some accesses that a role may not make, or nil. own is the
// entity that the query is over, if any. A role that gets none of its rows learns nothing else.
func (s *Set) Ungranted(role survey.Roles, own string, accesses []sqlinfo.Access) *Ungranted {
	if p := s.Plan(own); s.Has(own) && p.Kind != Copied && p.Readers&role == 0 {
		return nil
	}
	db := s.surveyOrNone()
	for _, a := range accesses {
		if !takesGrant(db, role, a) {
			continue
		}
		if u := checkAccess(db, role, a); u != nil {
			if s != nil {
				u.role = s.RoleName(role)
			}
			return u
		}
	}
	return nil
}

// Withheld returns the relations of those accesses that a role may not make.
func (s *Set) Withheld(role survey.Roles, accesses []sqlinfo.Access) (relations []row.Name) {
	db := s.surveyOrNone()
	for _, a := range accesses {
		if !slices.Contains(relations, a.Relation) && takesGrant(db, role, a) && checkAccess(db, role, a) != nil {
			relations = append(relations, a.Relation)
		}
	}
	return relations
}

// AnonymousFinding describes a grant that the anonymous role lacks.
func (u *Ungranted) AnonymousFinding() finding.Finding {
	found := u.finding(CodeAnonymousRole, "anonymous users get fewer rows of the query, or none")
	found.Fix = "if the query needs only the user's own rows there, compare a column of that table with $actor.id; " +
		"if anonymous users may read the table, " + found.Fix
	return found
}

// GrantFindings reports the roles of signed-in actors that may not make some accesses.
func (s *Set) GrantFindings(own string, accesses []sqlinfo.Access) (found []finding.Finding) {
	if u := s.Ungranted(survey.SignedIn, own, accesses); u != nil {
		found = append(found, u.finding(CodeClosed, "it is denied the query"))
	}
	for _, role := range slices.Sorted(maps.Keys(s.Allowed)) {
		if u := s.Allowed[role].Ungranted(survey.SignedIn, own, accesses); u != nil {
			found = append(found, u.finding(CodeAllowedRole, "the query finds no rows there"))
		}
	}
	return found
}

func takesGrant(db *survey.Database, role survey.Roles, a sqlinfo.Access) bool {
	if view, found := db.ReadGrantsOf(a.Within); found && !view.Invoker {
		return false
	}
	t := db.Find(a.Table)
	if t == nil || !t.RowSecurity && a.Entity == "" {
		return true
	}
	// The plan of a table with policies decides who gets rows, and which columns they have. It does
	// not keep a condition from testing the other columns.
	return a.Compared && t.Def != nil && keyReaders(t)&role != 0
}

func checkAccess(db *survey.Database, role survey.Roles, a sqlinfo.Access) *Ungranted {
	grants, found := db.ReadGrantsOf(a.Relation)
	switch {
	case found && a.Within == (row.Name{}) && grants.Usage&role == 0:
		return &Ungranted{relation: a.Relation, schema: true}
	case grants.All&role != 0:
		return nil
	case grants.Any&role == 0:
		return &Ungranted{relation: a.Relation}
	}
	columns := []string{a.Column}
	if a.Whole {
		columns = slices.Sorted(maps.Keys(grants.Columns))
	}
	for _, column := range columns {
		if column != "" && grants.Columns[column]&role == 0 {
			return &Ungranted{relation: a.Relation, column: column}
		}
	}
	return nil
}
