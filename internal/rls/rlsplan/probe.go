package rlsplan

import (
	"fmt"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// A probe asks PostgreSQL whether a row passes the policies of a command, without writing or
// locking the row. PostgreSQL applies USING of the UPDATE policies to SELECT … FOR KEY SHARE, and
// it evaluates a condition that could leak a value only for the rows that the policies have let
// through. The probe's condition notes in a setting that it was evaluated, and is never true:
//
//	SELECT FROM pages WHERE id = 7 AND set_config('tidewire.probe', 'row ' || id, true) IS NULL FOR KEY SHARE
//
// No row reaches the lock, so the probe waits for no writer, takes no transaction id and fires no
// trigger. A read-only transaction rejects it all the same. Only an update applies WITH CHECK, so
// the probe has a copy of that expression where it adds to USING.

// ProbeSetting is the setting in which a probe notes that a row has passed.
const ProbeSetting = "'tidewire.probe'"

// Probe is a boolean expression that holds if the present role may update a row without changing
// it. The columns of the row's key go between its two parts, separated by commas.
type Probe struct{ Before, After string }

// ProbeCondition returns a condition that is never true, and that sets [ProbeSetting] for a row
// that has passed the policies and meets isRow. column is any column of that row that is not NULL.
func ProbeCondition(isRow, column string) string {
	note := "pg_catalog.set_config(" + ProbeSetting + ", pg_catalog.concat('row ', " + column + "), true)"
	return isRow + " AND CASE WHEN " + isRow + " THEN " + note + " IS NULL ELSE FALSE END"
}

func updateProbe(t *survey.Table, check string) Probe {
	alias := sqltext.Quote(t.Table)
	var names, columns, equal []string
	for i, k := range t.Def.Key {
		names = append(names, fmt.Sprint("k", i))
		columns = append(columns, alias+"."+sqltext.Quote(t.Def.Columns[k].Name))
		equal = append(equal, columns[i]+" = _tidewire_key."+names[i])
	}
	from, isRow := "SELECT FROM "+sqltext.QuoteTable(t.Name)+" AS "+alias+" WHERE ", strings.Join(equal, " AND ")
	passesCheck := "TRUE"
	if check != "" {
		passesCheck = "EXISTS (" + from + isRow + " AND " + check + " OFFSET 0)"
	}
	// CASE fixes the order in which the setting is cleared, set and read.
	return Probe{
		Before: "(SELECT CASE WHEN pg_catalog.set_config(" + ProbeSetting + ", '', true) IS NULL THEN FALSE" +
			" WHEN EXISTS (" + from + ProbeCondition(isRow, columns[0]) + " FOR KEY SHARE) THEN FALSE" +
			" WHEN pg_catalog.current_setting(" + ProbeSetting + ") = '' THEN FALSE" +
			" ELSE " + passesCheck + " END FROM (SELECT ",
		After: ") AS _tidewire_key (" + strings.Join(names, ", ") + "))",
	}
}

// explainSQL makes PostgreSQL check the privileges that a probe needs. EXPLAIN is allowed in a
// read-only transaction.
func explainSQL(t *survey.Table, command survey.Command) string {
	if command == survey.Delete {
		return "EXPLAIN DELETE FROM " + sqltext.QuoteTable(t.Name)
	}
	return "EXPLAIN SELECT FROM " + sqltext.QuoteTable(t.Name) + " FOR KEY SHARE"
}

// planProbe gives a plan for updates the probe of a role, or notes why there is none. Unlike a
// policy, the copy of its expression needs USAGE on the schemas and SELECT on the columns that it
// names.
func (pl *planner) planProbe(p *Plan, t *survey.Table, command survey.Command, role survey.Roles) error {
	if command != survey.Update {
		return nil
	}
	if p.Probes == nil {
		p.Probes, p.Unprobed = map[survey.Roles]Probe{}, map[survey.Roles]string{}
	}
	check := checkOf(policiesFor(t, command, role))
	if check != "" {
		failure, err := pl.run(role, "SELECT FROM "+sqltext.QuoteTable(t.Name)+" AS "+sqltext.Quote(t.Table)+" WHERE "+check+" LIMIT 0")
		if err != nil {
			return err
		}
		if isMistake(failure) {
			p.Unprobed[role] = fmt.Sprintf("WITH CHECK differs from USING, and the role %s cannot evaluate it outside an update: %s",
				pl.set.RoleName(role), failure.Message)
			return nil
		}
	}
	p.Probes[role] = updateProbe(t, check)
	return nil
}

// closeUnprobed removes the roles for which PostgreSQL cannot be asked.
func (p *Plan) closeUnprobed(t *survey.Table) {
	for _, role := range bothRoles {
		if why := p.Unprobed[role]; why != "" {
			p.Readers &^= role
			p.report(CodeClosed, fmt.Sprintf("no row of %s counts as WRITABLE, because %s", t.Name, why),
				"grant the role USAGE on the schemas and SELECT on the columns that WITH CHECK names, or give USING the same expression")
		}
	}
}
