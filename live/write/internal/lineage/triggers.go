package lineage

import (
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// TriggerMaySet reports whether the PL/pgSQL source of a BEFORE trigger may replace the value of a
// column. One that only reads it, as in IF NEW.done THEN NEW.done_at := now(), does not.
func TriggerMaySet(source, column string) bool {
	ts := lex(source, sqltext.PostgreSQL)
	var target bool // The names that follow may be assigned.
	for i, t := range ts {
		switch {
		case t.Is("return") && !ts[i+1:].skipAny("new", "old", "null", "coalesce", "(", ",", ")").beginWith(";"), t.Is("alias") && ts.at(i+1).Is("for"):
			return true
		case isAny(t, "call", "diagnostics", "for", "foreach"), t.Is("into") && !ts.at(i-1).Is("insert"):
			target = true
		case isAny(t, ";", "from", "in"):
			target = false
		case isName(t) && (strings.EqualFold(t.Text, "new") || strings.EqualFold(t.Text, "old")):
			isOtherColumn := ts.at(i+1).Is(".") && !strings.EqualFold(ts.at(i+2).Text, column)
			beginsStatement := isAny(ts.at(i-1), ";", "begin", "then", "else", "loop", ".")
			_, _, rest := ts[i:].cutName()
			isAssigned := beginsStatement && rest.at(0).Kind == sqltext.Symbol && !rest.beginWith("::", "||", "+", "-", "*", "/")
			if !isOtherColumn && (target || isAssigned) {
				return true
			}
		}
	}
	return len(ts) == 0
}
