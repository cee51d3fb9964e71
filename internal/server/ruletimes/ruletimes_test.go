package ruletimes_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/server/ruletimes"
	"github.com/tidewire/tidewire/storage/sqlite"
)

// check runs a script that creates the table links, and returns the warnings for a rule on it.
func check(t *testing.T, script, rule string) []finding.Finding {
	t.Helper()
	db, err := sqlite.OpenDatabase(filepath.Join(t.TempDir(), "app.db"), sqlite.DatabaseOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	err = db.Write(t.Context(), func(tx *sqlite.Tx) error {
		_, err := tx.Exec(script)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	table, err := db.Table(t.Context(), row.ParseName(row.SQLite, "links"))
	if err != nil {
		t.Fatal(err)
	}
	var compared []timeformat.Comparison
	catalog := query.Catalog{Table: func(row.Name) (*row.Table, error) { return table, nil }}
	catalog.ComparesClock = func(c timeformat.Comparison) { compared = append(compared, c) }
	if _, err := query.CompileWith(query.Definition{Name: "q", Visible: rule}, table, catalog); err != nil {
		t.Fatal(err)
	}
	return ruletimes.Check(t.Context(), db, compared)
}

func TestValuesThatCompareWronglyAreNamedWithAFix(t *testing.T) {
	t.Parallel()
	const (
		plain   = "ends > $now"
		iso     = "('2027-03-01T12:00:00.000Z')"
		spaced  = "('2027-03-01 12:00:00')"
		seconds = "(1803902400)"
		millis  = "(1803902400000)"
	)
	for _, c := range []struct{ declared, rule, values, holds, fix string }{
		{"TEXT", "ends > $now.iso", iso + ", (NULL), ('2027-03-01T12:00:00+00:00'), ('2027-03-01'), ('9999-12-31 23:59:59')", "", ""},
		{"TEXT", "ends > $now.iso", iso + ", ('2027-03-01T12:00:00+02:00')", "times with an offset from UTC", "convert"},
		{"TEXT", "ends > $now.iso", "('3/1/2027'), (x'00')", "values that are neither ISO 8601 nor Unix times", "convert"},
		{"TEXT", "ends > $now.iso", "('2027-03-01T12:00')", "ISO 8601 times without a zone", "write $now.local in the rule if"},
		{"TEXT", "ends > $now.iso", spaced, "times with a space after the date", "write $now.sql "},
		{"TEXT", "ends > $now.iso", spaced + "," + iso, "times with a space after the date", "convert"},
		{"TEXT", "ends > $now.iso", millis, "Unix milliseconds", "write $now.ms "},
		{"TEXT", "ends > $now.ms", millis, "", ""},
		{"TEXT", "ends > $now.local", iso + ", ('2027-03-01T12:00')", "", ""},
		{"TEXT", "ends >= $now.date", iso, "", ""},
		{"TEXT DEFAULT CURRENT_TIMESTAMP", "ends > $now.sql", iso, "ISO 8601 times", "write $now.iso "},
		{"TIMESTAMPTZ", "ends > $now.sql", iso, "ISO 8601 times", "write $now.iso "},
		{"DATETIME", "ends > $now.sql", spaced + ", (0), ('2027-03-01 12:00:00.000 +00:00'), ('2027-03-01 12:00:00 +0000 UTC')", "", ""},
		{"DATETIME", "ends > $now.sql", "('2027-03-01 12:00:00 -0500 EST')", "times with an offset from UTC", "convert"},
		{"DATETIME", "ends > $now.sql", millis, "Unix milliseconds", "write $now.ms "},
		{"DATETIME", "ends > $now.sql", millis + "," + iso, "ISO 8601 times and Unix milliseconds", "convert"},
		{"DATE", plain, "('2027-03-01')", "", ""},
		{"DATETIME", plain, iso + "," + spaced + "," + seconds + "," + millis, "", ""},
		{"TEXT", plain, "('3/1/2027')", "values that are no times", "convert"},
		{"TEXT", plain, "('2027-03-01T12:00')", "ISO 8601 times without a zone", "write $now.local in the rule if"},
		{"INTEGER", "ends > $now.ms", millis + ", (0), (9223372036854775807)", "", ""},
		{"INTEGER", "ends > $now.ms", seconds, "Unix seconds", "write $now.s "},
		{"INTEGER", "ends > $now.ms", iso, "ISO 8601 times", "write $now.iso "},
		{"INTEGER", "ends > $now.ms", "(1803902400000000)", "Unix microseconds or nanoseconds", "convert"},
		{"INTEGER DEFAULT (unixepoch())", "ends > $now.s", seconds + ", (253402300799)", "", ""},
		{"INTEGER DEFAULT (unixepoch())", "ends > $now.s", millis, "Unix milliseconds", "write $now.ms "},
		{"REAL", "ends > $now.iso", seconds, "Unix seconds", "write $now.s "},
		{"REAL", "ends > $now.iso", "(julianday('2027-03-01'))", "Julian day numbers", "convert"},
		{"", "ends > $now.s", "('1803902400')", "numbers as text", "convert"},

		{"INTEGER", "$now.ms - interval '1 month' < ends", seconds, "Unix seconds", "write $now.s "},
		{"INTEGER", "ends BETWEEN $now.ms AND $now.ms + interval '1 day'", seconds, "Unix seconds", "write $now.s "},
		{"INTEGER", "coalesce(ends, 0) > $now.ms", seconds, "Unix seconds", "write $now.s "},
		{"INTEGER", "(SELECT max(ends) FROM links) > $now.ms", seconds, "Unix seconds", "write $now.s "},
		{"TEXT", "coalesce(ends, '0') > $now.s", seconds, "numbers as text", "convert"},
		{"TEXT", "ends ->> 'at' > $now.iso", "('{}')", "", ""},
	} {
		t.Run(c.declared+" "+c.rule+" "+c.holds, func(t *testing.T) {
			const script = "CREATE TABLE links (id INTEGER PRIMARY KEY, ends %s); INSERT INTO links (ends) VALUES %s"
			got := check(t, fmt.Sprintf(script, c.declared, c.values), c.rule)
			if c.holds == "" {
				if len(got) > 0 {
					t.Errorf("Check = %q, want nothing", got)
				}
				return
			}
			problem := "links.ends holds " + c.holds + ","
			if len(got) != 1 || !strings.HasPrefix(got[0].Message, problem) || !strings.HasPrefix(got[0].Fix, c.fix) {
				t.Errorf("Check = %q, want %q with the fix %q", got, problem, c.fix)
			}
		})
	}
}

func TestOnlyTheEndsOfATableAreRead(t *testing.T) {
	t.Parallel()
	const script = `CREATE TABLE links (id INTEGER PRIMARY KEY, ends TEXT) %s;
		WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2001)
		INSERT INTO links SELECT i, iif(i = %d, '3/1/2027', NULL) FROM n`
	for _, options := range []string{"", "WITHOUT ROWID"} {
		for _, c := range []struct{ wrongRow, warnings int }{{1000, 1}, {1001, 0}, {1002, 1}} {
			got := check(t, fmt.Sprintf(script, options, c.wrongRow), "ends > $now")
			if len(got) != c.warnings {
				t.Errorf("table %q, row %d: Check = %q, want %d warnings", options, c.wrongRow, got, c.warnings)
			}
		}
	}
}
