package relations_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// generatorOfRules returns the workspace of a seed, and a function that chooses its queries.
type generatorOfRules func(seed uint64, engine row.Engine) (*workspace, func() []query.Definition)

// endsColumn is in every table of a timed workspace. Its times are decades from now, so the oracle
// and the engine agree about them whenever they read the clock.
const endsColumn = "ends"

// withClocks makes memberships or other rows expire, and lets queries compare times with $now.
func withClocks(generate generatorOfRules) generatorOfRules {
	return func(seed uint64, engine row.Engine) (*workspace, func() []query.Definition) {
		w, queries := generate(seed, engine)
		w.addClocks()
		return w, func() []query.Definition {
			all := queries()
			for i := range all {
				if all[i].Where != searchWhere && w.IntN(2) == 0 {
					all[i].Where = both(all[i].Where, endsColumn+pick(w.Rand, " > $now", " > $now", " < $now"))
					all[i].Every = time.Minute
				}
			}
			return all
		}
	}
}

func (w *workspace) addClocks() {
	w.timed = true
	column := endsColumn + " DATETIME"
	if w.engine == row.PostgreSQL {
		column = endsColumn + " timestamptz"
	}
	for _, table := range slices.Concat(entityTables, junctionTables) {
		w.setup = append(w.setup,
			"ALTER TABLE "+table+" ADD "+column+" DEFAULT '2200-01-01 00:00:00'",
			"UPDATE "+table+" SET "+endsColumn+" = '2001-01-01 00:00:00' WHERE v % 5 = 0")
	}
	const current = endsColumn + " > $now"
	switch expiring := pick(w.Rand, "", "member", "member", "project", "issue"); expiring {
	case "": // Only queries read the clock.
	case "member":
		const own = "FROM member WHERE person_id = $actor.id"
		for entity, rule := range w.rules {
			w.rules[entity] = strings.ReplaceAll(rule, own, own+" AND "+current)
		}
	default:
		w.rules[expiring] = both(w.rules[expiring], current)
	}
}

func both(condition, other string) string {
	if condition == "" {
		return other
	}
	return "(" + condition + ") AND " + other
}

// This is [TestEachFrameIsAStateThatItsActorMaySee] for rules and queries that read the clock.
func TestEachFrameIsAStateUnderClocks(t *testing.T) {
	runTrials(t, []string{"sqlite", "postgres"}, func(tr *trial, seed uint64, rounds int) {
		var queries func() []query.Definition
		tr.workspace, queries = withClocks(generateWorkspace)(seed, tr.db.Engine())
		tr.prepare(queries)
		tr.run(rounds)
	})
}

func generateWorkspace(seed uint64, engine row.Engine) (*workspace, func() []query.Definition) {
	w := newWorkspace(testenv.NewRand(seed, 2), engine, seed%3 != 0)
	if seed%3 == 1 { // The shortest run must have the most usual rule of a child.
		w.rules["comment"] = "issue_id IN VISIBLE issue"
	}
	return w, w.randomQueries
}

func generateTenant(seed uint64, engine row.Engine) (*workspace, func() []query.Definition) {
	tn := newTenant(testenv.NewRand(seed, 3), engine)
	return tn.workspace, tn.queries
}
