package accesslint

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/node/declared"
)

// Misspelled finds conditions that are valid SQL, but hardly say what their author means.
func Misspelled(cfg declared.All) (found []finding.Finding) {
	examine := func(kind, name string, conditions ...string) {
		for _, sql := range conditions {
			if problem, fix := misspelling(sql); problem != "" {
				found = append(found, declaration{kind, name}.warn(CodeSuspect, problem, fix))
			}
		}
	}
	for _, r := range cfg.Rules {
		examine("rule", r.Name, r.Where)
	}
	for _, e := range cfg.Entities {
		if e.ImportedPolicies == "" {
			examine("entity", e.Name, e.Visible, e.Write, e.Insert, e.Update, e.UpdateCheck, e.Delete)
		}
	}
	for _, q := range cfg.Queries {
		examine("query", q.Name, q.Visible, q.Where)
	}
	for _, m := range cfg.Mutations {
		examine("mutation", m.Name, m.Where, m.Require)
	}
	return slices.Compact(found)
}

// misspelling reads tokens and not the syntax tree, because some of these mistakes do not parse.
func misspelling(sql string) (problem, fix string) {
	tokens := sqltext.Significant(strings.ToLower(sql), sqltext.PostgreSQL)
	for i, token := range tokens {
		compared := tokens.Has(i-1, "=", "<>", "!=")
		switch {
		case strings.HasPrefix(paramOf(token), "$actor.claims."):
			return `$actor.claims.NAME reads a claim that is itself named "claims", so it is probably always NULL`,
				"in SQL, write a claim as $actor.NAME; only guards spell it actor.claims.NAME"
		case strings.HasPrefix(token.Raw, "'$actor."):
			return token.Raw + " is text, and not the user", "remove the quotes"
		case compared && token.Is("null"):
			return "a comparison with NULL is never true", "write IS NULL or IS NOT NULL"
		case compared && isActorToken(token) && i+2 < len(tokens) && isLogicalElsewhere(tokens[i+1], tokens[i+2]):
			return "in SQL, && tests arrays and || joins texts", "join conditions with AND and OR"
		}
	}
	return "", ""
}

// isLogicalElsewhere leaves out the usual concatenation, which is that with a literal.
func isLogicalElsewhere(operator, next sqltext.Token) bool {
	return operator.Is("&&") || operator.Is("||") && !strings.HasPrefix(next.Raw, "'")
}
