package accesslint

import (
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// Unruled names each sql mutation that gets past the rules of a table that it writes, has no
// require, and does not say unfiltered. A require counts only if it reads an input of the
// statements, or none at all.
func Unruled(cfg declared.All) (warnings []finding.Finding) {
	for _, m := range cfg.Mutations {
		bypassed := bypassedEntities(cfg, m)
		switch {
		case m.Unfiltered, m.RowSecurity && len(bypassed) == 0:
		case m.Require != "":
			warnings = append(warnings, unrelatedRequire(m)...)
		case len(bypassed) > 0:
			warnings = append(warnings, unruledWarning(m, bypassed[0]))
		}
	}
	return warnings
}

// bypassedEntities returns the entities whose tables a mutation's sql writes without their rules.
func bypassedEntities(cfg declared.All, m declared.Mutation) []declared.Entity {
	var written []declared.Entity
	for _, sql := range m.SQL {
		for _, table := range writtenTables(statementOf(sql)) {
			written = append(written, entitiesOver(cfg, table)...)
		}
	}
	return slices.DeleteFunc(written, func(e declared.Entity) bool {
		if m.RowSecurity { // PostgreSQL applies its policies, of which imported rules are copies.
			return !hasOwnRules(e) || e.ImportedPolicies != ""
		}
		return !hasRules(e)
	})
}

// unrelatedRequire warns if a client can meet the condition with one input, and write with another.
func unrelatedRequire(m declared.Mutation) []finding.Finding {
	checked := slices.DeleteFunc(paramsIn(normalForm(m.Require)), func(param string) bool { return !isInput(param) })
	written := inputsOf(m.SQL...)
	shared := slices.ContainsFunc(checked, func(input string) bool { return slices.Contains(written, input) })
	if shared || len(checked) == 0 || len(written) == 0 {
		return nil
	}
	return []finding.Finding{mutationNamed(m.Name).warn(CodeUnruled,
		fmt.Sprintf("its require checks %s, but its sql uses only other inputs, such as %s", checked[0], written[0]),
		"check the input that selects the rows; set unfiltered: true if the condition is meant to allow any rows")}
}

func unruledWarning(m declared.Mutation, e declared.Entity) finding.Finding {
	fix := fmt.Sprintf("add a condition such as require: $id IN WRITABLE %s, or declare the write without sql", e.Name)
	if !hasOwnRules(e) {
		fix = "set row_security: true on the mutation, or " + fix
	}
	return mutationNamed(m.Name).warn(CodeUnruled,
		fmt.Sprintf("its sql writes %s, and the rules of entity %q do not apply to sql", e.From, e.Name),
		fix+"; set unfiltered: true if its guard and its statements check enough")
}

// hasRules reports whether an entity limits which rows an actor sees or writes.
func hasRules(e declared.Entity) bool { return e.RowSecurity || hasOwnRules(e) }

// hasOwnRules leaves out the policies of PostgreSQL.
func hasOwnRules(e declared.Entity) bool {
	return e.Policy != "" || slices.ContainsFunc(rulesOf(e), restricts)
}

func rulesOf(e declared.Entity) []string {
	return []string{e.Visible, e.Write, e.Insert, e.Update, e.UpdateCheck, e.Delete}
}

func restricts(sql string) bool {
	rule := normalForm(sql)
	return rule != nil && !isConstant(rule, syntax.IsTrue)
}
