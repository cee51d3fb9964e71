package accesslint

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/node/declared"
)

// QuotedParameters finds parameters inside text literals, as in title ILIKE '%$q%'. SQL takes them
// for text, so the declaration has no such input.
func QuotedParameters(cfg declared.All) (found []finding.Finding) {
	examine := func(d declaration, substringFix string, texts ...string) {
		for _, sql := range texts {
			literal, parameter := quotedParameter(sql)
			if literal == "" {
				continue
			}
			fix := fmt.Sprintf("write %s without quotes, and join it to other text with ||", parameter)
			if strings.Contains(literal, "%") {
				fix = fmt.Sprintf(substringFix, parameter)
			}
			problem := fmt.Sprintf("%s is text, so %s in it is not a parameter", literal, parameter)
			found = append(found, d.warn(CodeQuotedParameter, problem, fix))
		}
	}
	for _, r := range cfg.Rules {
		examine(declaration{"rule", r.Name}, substringInCondition, r.Where)
	}
	for _, s := range cfg.Sets {
		examine(declaration{"set", s.Name}, substringInStatement, s.SQL)
	}
	for _, e := range cfg.Entities {
		if e.ImportedPolicies == "" {
			examine(declaration{"entity", e.Name}, substringInCondition,
				e.Visible, e.Write, e.Insert, e.Update, e.UpdateCheck, e.Delete)
		}
	}
	for _, q := range cfg.Queries {
		d := declaration{"query", q.Name}
		examine(d, substringInCondition, q.Visible, q.Where)
		examine(d, substringInCondition, includeConditions(q.Include)...)
		examine(d, substringInStatement, q.SQL)
	}
	for _, m := range cfg.Mutations {
		examine(mutationNamed(m.Name), substringInCondition, m.Where, m.Require)
		for _, step := range m.Steps {
			examine(mutationNamed(m.Name), substringInCondition, step.Where)
		}
	}
	return slices.Compact(found)
}

// These fixes show the search for a substring. Handwritten SQL has no function contains.
const (
	substringInCondition = "to search for a part of a text, write contains(title, %s)"
	substringInStatement = "join the pattern outside the quotes, as in '%%' || %s || '%%'"
)

// parameterInText matches an input or a claim, but neither a price nor a JSON path.
var parameterInText = regexp.MustCompile(`\$(actor\.)?[A-Za-z_]\w*`)

// quotedParameter returns the first text literal that has a parameter, and that parameter. Both are
// empty if there is none. It leaves out JSON keys such as ->>'$ref', and the quoted claims that
// [Misspelled] reports.
func quotedParameter(sql string) (literal, parameter string) {
	tokens, _ := sqltext.Lex(sql, sqltext.PostgreSQL) // The compiler reports an error.
	for i, t := range tokens {
		isKey := i > 0 && strings.HasPrefix(tokens[i-1].Raw, "->")
		if t.Kind != sqltext.String || isKey || strings.HasPrefix(t.Text, "$actor.") {
			continue
		}
		if parameter := parameterInText.FindString(t.Text); parameter != "" {
			return t.Raw, parameter
		}
	}
	return "", ""
}

// includeConditions returns the where of each include, on all levels.
func includeConditions(includes map[string]declared.Include) (conditions []string) {
	for _, name := range slices.Sorted(maps.Keys(includes)) {
		conditions = append(conditions, includes[name].Where)
		conditions = append(conditions, includeConditions(includes[name].Include)...)
	}
	return conditions
}
