package accesslint

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/syntax"
	"github.com/tidewire/tidewire/internal/finding"
)

// Racing finds the entities whose writes change the rows that their own rule reads. Without strict,
// two such writes can both pass, as when two owners remove each other. SQLite has one writer.
func Racing(cfg config.Config) (found []finding.Finding) {
	if engine, _, _ := dburl.Parse(string(cfg.Database)); sqldialect.Of(engine).OneWriter {
		return nil
	}
	writes := plainWrites(cfg)
	for _, e := range cfg.Entities {
		i := slices.IndexFunc(writes, func(m config.Mutation) bool { return m.Entity == e.Name && undercutsRule(cfg, e, m) })
		if i >= 0 && !e.Strict {
			found = append(found, declaration{"entity", e.Name}.warn(CodeRace,
				fmt.Sprintf("its write rule reads rows of %s that mutation %q changes, so two writes at once can both pass", e.From, writes[i].Name),
				"add strict: true to the entity"))
		}
	}
	return found
}

// undercutsRule reports whether a write can make its own rule fail for another row.
func undercutsRule(cfg config.Config, e config.Entity, m config.Mutation) bool {
	rules := []string{cmp.Or(e.Update, e.Write), e.UpdateCheck}
	if m.Delete {
		rules = []string{cmp.Or(e.Delete, e.Write)}
	} else if len(m.Insert) > 0 {
		rules = []string{cmp.Or(e.Insert, e.Write)}
	}
	isUpdated := func(token string) bool {
		for column := range m.Update {
			if strings.EqualFold(column, unquote(token)) {
				return true
			}
		}
		return false
	}
	return slices.ContainsFunc(readsThroughRules(cfg, rules), func(r read) bool {
		if r.entity {
			r.name = tableOf(entityNamed(cfg, r.name))
		}
		switch {
		case r.name != tableOf(e):
			return false
		case r.parent && !r.negated && !r.aggregated && !slices.ContainsFunc(r.columns, isActor):
			return false // It looks one row up by its id, usually the old version of the written one.
		case len(m.Insert) > 0:
			return r.negated || r.aggregated
		}
		return m.Delete || slices.ContainsFunc(r.columns, isUpdated)
	})
}

// readsThroughRules returns the reads of conditions, and of all the named rules that they reach.
func readsThroughRules(cfg config.Config, conditions []string) (reads []read) {
	for i := 0; i < len(conditions); i++ {
		reads = append(reads, readsOf(cfg, conditions[i])...)
		tree, _ := syntax.ParseCondition(conditions[i]) // The compiler reports an error.
		for _, t := range syntax.All[syntax.Test](tree) {
			if called := calledRule(cfg.Rules, t); called >= 0 && !slices.Contains(conditions, cfg.Rules[called].Where) {
				conditions = append(conditions, cfg.Rules[called].Where)
			}
		}
	}
	return reads
}

// calledRule returns the index of the rule that a test calls, or -1.
func calledRule(rules []config.Rule, t syntax.Test) int {
	return slices.IndexFunc(rules, func(r config.Rule) bool { return t.Op == "" && t.Left.Calls(strings.ToLower(r.Name)) })
}
