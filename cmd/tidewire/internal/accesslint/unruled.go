package accesslint

import (
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
)

// Unruled names each sql mutation that writes a table with rules while nothing checks its rows: it
// has neither require nor row_security, and does not say unfiltered.
func Unruled(cfg config.Config) (warnings []Warning) {
	for _, m := range cfg.Mutations {
		if m.Require != "" || m.RowSecurity || m.Unfiltered {
			continue
		}
		var written []config.Entity
		for _, sql := range m.SQL {
			statement := statementOf(sql)
			for i := range statement {
				if statement.namesWrittenTable(i) {
					written = append(written, writtenTable(cfg, statement[i+1:]).entities...)
				}
			}
		}
		if i := slices.IndexFunc(written, hasRules); i >= 0 {
			warnings = append(warnings, unruledWarning(m, written[i]))
		}
	}
	return warnings
}

func unruledWarning(m config.Mutation, e config.Entity) Warning {
	fix := fmt.Sprintf("add a condition such as require: $id IN WRITABLE %s, or declare the write without sql", e.Name)
	if e.RowSecurity {
		fix = "set row_security: true on the mutation, or " + fix
	}
	return Warning{
		Mutation: m.Name,
		Problem:  fmt.Sprintf("its sql writes %s, and the rules of entity %q do not apply to sql", e.From, e.Name),
		Fix:      fix + "; set unfiltered: true if its guard and its statements check enough",
	}
}

// hasRules reports whether an entity limits which rows an actor sees or writes.
func hasRules(e config.Entity) bool {
	limits := func(sql string) bool {
		rule := conditionOf(sql)
		return len(rule) > 0 && !slices.Equal(rule, condition{"true"})
	}
	return e.RowSecurity || e.Policy != "" || slices.ContainsFunc([]string{e.Visible, e.Write, e.Insert, e.Update, e.UpdateCheck, e.Delete}, limits)
}
