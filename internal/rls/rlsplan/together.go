package rlsplan

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/bulk"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// tablesPerTrial keeps a combined statement far below the time limit of a trial.
const tablesPerTrial = 64

// attempt is a statement of a trial, with the role that runs it.
type attempt struct {
	role survey.Roles
	sql  string
}

// tryTogether runs the trials of many tables in few statements, and notes those that pass. The
// others run alone when their table is planned, which gives their exact errors.
func (pl *planner) tryTogether() error {
	pl.passed = map[attempt]bool{}
	for _, role := range bothRoles {
		var tables [][]string // the statements of each
		for _, t := range pl.db.Tables {
			planned := func(e Entity) bool { return e.Table == t.Name && e.Imported == "" }
			if t.Def != nil && slices.ContainsFunc(pl.Entities, planned) && keyReaders(t)&pl.set.Assumable&role&^t.Exempt != 0 {
				tables = append(tables, trialStatements(role, t))
			}
		}
		passed, err := bulk.Passing(tables, tablesPerTrial, func(group [][]string) (bool, error) { return pl.allPass(role, slices.Concat(group...)) })
		if err != nil {
			return err
		}
		for _, sql := range slices.Concat(passed...) {
			pl.passed[attempt{role, sql}] = true
		}
	}
	return nil
}

// trialStatements returns what [planner.tryAs] runs.
func trialStatements(role survey.Roles, t *survey.Table) []string {
	statements := []string{readSQL(t)}
	for _, p := range t.Policies {
		if needsTrial(role, t, p) {
			statements = append(statements, policySQL(t, p))
		}
	}
	return statements
}

// allPass reports whether statements of one column each succeed as parts of one statement.
func (pl *planner) allPass(role survey.Roles, statements []string) (bool, error) {
	// Each subquery is evaluated, because its result is a part of the output.
	sql := "SELECT ARRAY[ARRAY(" + strings.Join(statements, ") IS NULL, ARRAY(") + ") IS NULL]"
	for _, actor := range trialActors[role] {
		failure, err := pl.Catalog.Try(pl.ctx, pl.trialIdentity(actor), sql)
		if failure == nil || !strings.HasPrefix(failure.State, "22") {
			return failure == nil, err
		}
	}
	return false, nil
}
