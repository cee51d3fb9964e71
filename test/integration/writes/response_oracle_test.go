package writes_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/write"
)

// The table grades has each combination of a few values and NULL. The tables numbers and texts have
// all inputs that can make a difference to it.
const grades = `
CREATE TABLE numbers (v integer); INSERT INTO numbers VALUES (NULL), (-1), (0), (1), (2), (3), (4);
CREATE TABLE texts (v text); INSERT INTO texts VALUES (NULL), (''), ('%'), ('a'), ('hr/a'), ('all'), ('z');
CREATE TABLE grades (id integer PRIMARY KEY, name text, low integer, high integer, path text, salary integer);
INSERT INTO grades (id, low, high, path) VALUES
	(1, NULL, NULL, NULL), (2, NULL, 1, 'a'), (3, NULL, 2, 'hr/a'), (4, 1, NULL, 'a'), (5, 1, 1, 'hr/a'),
	(6, 1, 2, NULL), (7, 2, NULL, 'hr/a'), (8, 2, 1, NULL), (9, 2, 2, 'a');`

var inputName = regexp.MustCompile(`\$([xyt])`)

func (w *world) createGrades() {
	w.createStaff()
	w.exec(grades)
	if w.kind == onPolicies {
		w.exec("GRANT ALL ON grades TO app_user; ALTER TABLE grades ENABLE ROW LEVEL SECURITY; CREATE POLICY anybody ON grades USING (true)")
	}
}

// compareWithAllInputs lets the database find the rows that any input selects, and returns the rows
// for which a response shows more or less than that.
func (w *world) compareWithAllInputs(where string, guard tidewire.Guard) (leaked, withheld []int) {
	w.t.Helper()
	// IS TRUE keeps PostgreSQL 15 from copying a part of an OR to the scan of one table. With a
	// correlated IN in that part, such a plan gives wrong rows.
	selects := "SELECT 1 FROM numbers x, numbers y, texts t WHERE (" + inputName.ReplaceAllString(where, "$1.v") + ") IS TRUE"
	w.exec("UPDATE grades SET salary = 7001, name = CASE WHEN EXISTS (" + selects + ") THEN 'selected' END")

	w.serveStaff(tidewire.Query{})
	touch := write.Step{Name: "rows", Entity: "grade", Each: "$ids", Key: object{"id": "$item"}, Update: object{"salary": 7001}}
	check(w.node.Entity(w.openEntity(tidewire.Entity{Name: "grade", From: "grades"})))
	check(w.node.Query(tidewire.Query{Entity: "grade", Guard: tidewire.Public, Definition: query.Definition{Name: "names", Columns: []string{"name"}}}))
	check(w.node.Query(tidewire.Query{Entity: "grade", Guard: guard, Definition: query.Definition{Name: "scale", Where: where}}))
	check(w.node.Mutation(tidewire.Mutation{Name: "touch", Guard: tidewire.Public, Write: &tidewire.Write{Steps: []write.Step{touch}}}))
	response := w.post("ann", "touch", "", `{"input": {"ids": [1, 2, 3, 4, 5, 6, 7, 8, 9]}}`)

	var answer struct{ Result struct{ Rows []object } }
	if json.Unmarshal([]byte(response), &answer) != nil || len(answer.Result.Rows) != 9 {
		w.t.Fatalf("%s: the response is %s", where, response)
	}
	for i, r := range answer.Result.Rows {
		switch isSelected, isShown := r["name"] != nil, r["salary"] != nil; {
		case isShown && !isSelected:
			leaked = append(leaked, i+1)
		case isSelected && !isShown:
			withheld = append(withheld, i+1)
		}
	}
	return leaked, withheld
}

var testsOfInputs = []string{
	"low = $x", "high = $y", "high = $x", "low <= $x", "high > $y", "high <> $x", "low IN ($x, $y)",
	"low IS NOT DISTINCT FROM $x", "low = coalesce($x, low)", "coalesce(low, high) < $y", "$x BETWEEN low AND high",
	"($x IS NULL OR low = $x)", "($x IS NULL AND low IS NULL OR low = $x)", "(low <= $x AND $x < 2)",
	"(low BETWEEN $x AND $y AND $x < $y)", "($t = 'all' OR path = $t)", "path LIKE $t", "path LIKE 'hr/' || $t",
	"path LIKE '%' || $t || '%'", "lower(path) = lower($t)", "path = 'hr/' || $t", "path NOT LIKE '%' || $t || '%'", "low = 1", "high IS NULL",
	"low IN (SELECT person FROM seats WHERE team = $y)", "$x IN (SELECT person FROM seats WHERE team = grades.low)",
	"NOT EXISTS (SELECT 1 FROM seats WHERE team = grades.low AND person = $x)",
	"high = (SELECT min(person) FROM seats WHERE person >= $y)",
}

func TestResponsesHaveTheRowsThatSomeInputSelects(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createGrades()
		for name, guard := range map[string]tidewire.Guard{"no guard": tidewire.Public, "a Go guard": onlyIf(func(tidewire.Access) bool { return true })} {
			for _, where := range testsOfInputs {
				if leaked, withheld := w.compareWithAllInputs(where, guard); leaked != nil || withheld != nil {
					t.Errorf("%s, with %s: leaked %v, withheld %v", where, name, leaked, withheld)
				}
			}
		}
	})
}

func randomTestOfInputs(r *rand.Rand, depth int) string {
	if depth == 0 || r.IntN(5) == 0 {
		return testsOfInputs[r.IntN(len(testsOfInputs))]
	}
	not := strings.Repeat("NOT ", r.IntN(6)/5)
	operator := []string{"AND", "AND", "OR"}[r.IntN(3)]
	return fmt.Sprintf("%s(%s %s %s)", not, randomTestOfInputs(r, depth-1), operator, randomTestOfInputs(r, depth-1))
}

// The search for an input is bounded, so an arbitrary condition may withhold a row, but leaks none.
func TestResponsesLeakNoRowUnderRandomConditions(t *testing.T) {
	testenv.Rare(t)
	const conditions = 60
	onEach(t, func(t *testing.T, w *world) {
		w.createGrades()
		r := rand.New(rand.NewPCG(1, 2))
		for range conditions {
			where := randomTestOfInputs(r, 2)
			leaked, withheld := w.compareWithAllInputs(where, tidewire.Public)
			if leaked != nil {
				t.Errorf("%s: leaked %v", where, leaked)
			}
			if withheld != nil {
				t.Logf("%s: withheld %v", where, withheld)
			}
		}
	})
}
