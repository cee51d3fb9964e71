// Package ruletimes finds stored times that a condition cannot compare rightly with $now.
//
// A plain $now reads each value as an instant, so only values that are no times or lack a zone
// matter. A named format such as $now.ms is compared with the stored value as it is, which on
// SQLite is right only for values in that format.
//
// # Bounded reads
//
// Only the first and the last 1,000 rows of a table are read, so that startup can afford the check.
// No warning contains a stored value.
package ruletimes

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/timeformat"
)

// Code is that of a column whose values do not fit a rule.
const Code = "RULE_TIME_FORMAT"

// Check returns a warning for each comparison that is wrong for a stored value. A column that
// cannot be read is skipped, because the declarations that need it report that.
func Check(ctx context.Context, db feed.Database, comparisons []timeformat.Comparison) (found []finding.Finding) {
	for _, c := range comparisons {
		if !c.Explicit {
			warnings := checkInstants(ctx, db, c)
			found = append(found, slices.DeleteFunc(warnings, func(w finding.Finding) bool { return slices.Contains(found, w) })...)
			continue
		}
		if !sqldialect.Of(db.Engine()).DynamicTypes {
			continue
		}
		values, err := sample(ctx, db, c.Table, c.Column)
		if err != nil {
			continue
		}
		stored := formsOf(values, c.AsText)
		wrong := misfits(stored, c.Format, c.Explicit)
		if len(wrong) == 0 {
			continue
		}
		const problem = "%s.%s holds %s, but an access rule compares it with $now in the form %s, " +
			"so access can begin or end at the wrong time"
		w := finding.Warn(Code, c.Table.Table+"."+c.Column,
			fmt.Sprintf(problem, c.Table.Table, c.Column, strings.Join(wrong, " and "), example(c.Format)),
			fix(stored, c.Format))
		if !slices.Contains(found, w) {
			found = append(found, w)
		}
	}
	return found
}

// misfits names the forms that compare wrongly with a format of $now.
func misfits(stored []form, format string, explicit bool) (wrong []string) {
	for _, f := range stored {
		if !f.fits(format, explicit) {
			wrong = append(wrong, string(f))
		}
	}
	return wrong
}

// fix prefers a format of $now that fits all values, because the application can then go on
// writing what it writes.
func fix(stored []form, format string) string {
	convert := "convert the rows to UTC in the form " + example(format) + ", and write only that form"
	for _, f := range stored {
		other, exists := formats[f]
		if !exists || len(misfits(stored, other, false)) > 0 {
			continue
		}
		if f == zoneless || f == spaced {
			return "write " + other + " in the rule if the values are in UTC, or " + convert
		}
		return "write " + other + " in the rule, or " + convert
	}
	return convert
}

// example returns one fixed time in a format.
func example(format string) string {
	at := time.Date(2026, time.December, 25, 0, 47, 13, 0, time.UTC)
	text, _ := timeformat.JSON(format, at) // Numbers and strings always have an encoding.
	return strings.Trim(string(text), `"`)
}
