package postgres

import "testing"

func TestCombinedSelectsHaveParametersOfTheirOwn(t *testing.T) {
	got, err := combineSelects([]string{"SELECT $2, $1, '$1' -- $9", "SELECT 1", `SELECT $1 AS "$1", $$ $1 $$, $1`})
	const want = "SELECT ARRAY(SELECT _tidewire_part::text FROM (SELECT $2, $1, '$1' -- $9\n) AS _tidewire_part), " +
		"ARRAY(SELECT _tidewire_part::text FROM (SELECT 1\n) AS _tidewire_part), " +
		"ARRAY(SELECT _tidewire_part::text FROM (SELECT $3 AS \"$1\", $$ $1 $$, $3\n) AS _tidewire_part)"
	if got != want || err != nil {
		t.Errorf("combineSelects = %q, %v, want %q", got, err, want)
	}
}
