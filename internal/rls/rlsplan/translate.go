package rlsplan

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/query/syntax"
	"github.com/tidewire/tidewire/internal/rls"
)

// translation is the translated read policies of all tables.
type translation struct {
	tables map[row.Name]*rls.Table
	names  map[row.Name]string // of the tables in [Set.Inner]
}

// translate sets the condition of a plan, or returns why PostgreSQL has to evaluate the policies.
func (pl *planner) translate(p *Plan, t *survey.Table, r *reach) (reason string, err error) {
	if !t.RowSecurity {
		p.Condition = "TRUE"
		return "", nil
	}
	if reason, err := pl.obstacle(t, r); reason != "" || err != nil {
		return reason, err
	}
	if pl.translation == nil {
		pl.translateAll()
	}
	access := pl.translation.tables[t.Name].Select
	p.reportWarnings(access)
	if access.Problem != "" {
		return pl.translation.readable(access.Problem), nil
	}
	return pl.adopt(p, t, r, pl.set.Inner[pl.translation.names[t.Name]].Visible, access.Casts), nil
}

// reportWarnings reports the likely mistakes that the translator has met.
func (p *Plan) reportWarnings(access rls.Access) {
	for _, warning := range access.Warnings {
		p.report(CodeSelfComparison, "its policies may allow other rows than intended: "+warning,
			"qualify the column of the outer table with that table's name, or rename the argument of the function")
	}
}

// obstacle returns why the policies that a reach has followed must not be translated, or "".
func (pl *planner) obstacle(t *survey.Table, r *reach) (reason string, err error) {
	if name := pl.unconfiguredSetting(r); name != "" {
		return "the policies read the setting " + name + ", which postgres.row_security.settings does not map", nil
	}
	for _, inner := range r.policed {
		if pl.mustEvaluate(inner) {
			return "the policies read " + inner.Name.String() + ", whose entity has evaluate_policies", nil
		}
		if inner.Def == nil {
			continue
		}
		tried, err := pl.try(inner)
		if err != nil || tried.broken && inner != t {
			return "the policies read " + inner.Name.String() + ", where " + tried.reason, err
		}
	}
	return "", nil
}

// adopt gives a plan a translated condition, or returns why that would differ from the policies.
func (pl *planner) adopt(p *Plan, t *survey.Table, r *reach, condition string, casts []rls.Cast) (reason string) {
	conditions, definitions, params := pl.set.closure(condition)
	if reason := pl.deviation(r, conditions); reason != "" {
		return reason
	}
	if table := pl.unpublishedIn(r, t, condition); table != nil {
		return "the policies read " + table.Name.String() + ", which is not in the publication"
	}
	p.Condition, p.definitions = condition, definitions
	p.casts = casts
	p.Token = tokenUseOf(params)
	p.Clock = slices.ContainsFunc(params, isClock)
	return ""
}

// tokenUseOf returns what a translation with some parameters reads of a token.
func tokenUseOf(params []string) (use TokenUse) {
	for _, name := range claims.OfToken {
		// The parameter actor.id alone is the actor's id, and no claim.
		if slices.ContainsFunc(params, func(param string) bool { return strings.HasPrefix(param, "actor."+name+".") }) {
			use.Claims = append(use.Claims, name)
		}
	}
	return use
}

func isClock(param string) bool { return param == "now" || strings.HasPrefix(param, "now.") }

// deviation returns why the claims in translated conditions may mean something else than the
// settings that PostgreSQL gets, or "".
func (pl *planner) deviation(r *reach, conditions []string) string {
	if reason := pl.unusualFunction(r); reason != "" {
		return reason
	}
	if name := pl.wronglyUnset(r); name != "" {
		return "the setting " + name + " is declared unset, but has a value in Tidewire's sessions"
	}
	paths := claimPaths(pl.set.Config)
	bare := slices.IndexFunc(r.settings, func(s settingRead) bool { return s.bare && paths[s.name] != "" })
	for _, condition := range conditions {
		tree, err := syntax.ParseCondition(condition)
		if err != nil {
			return "the translation of the policies is no valid rule: " + err.Error()
		}
		if slices.ContainsFunc(paramsOf(tree), isRoleClaim) {
			return "the policies read the claim role"
		}
		if bare >= 0 && allowsForNull(tree) {
			return "the policies may test " + r.settings[bare].name + " for NULL, but it is empty without its claim; use nullif"
		}
	}
	return ""
}

func isRoleClaim(param string) bool {
	return param == "actor.role" || strings.HasPrefix(param, "actor.role.")
}

func paramsOf(tree syntax.Expr) (names []string) {
	for _, o := range syntax.All[syntax.Operand](tree) {
		if o.Kind == syntax.IsParam {
			names = append(names, o.Text)
		}
	}
	return names
}

// allowsForNull reports whether a test of a parameter may hold if that is NULL. To be safe, it
// takes IS NOT NULL for negated after any negation.
func allowsForNull(tree syntax.Expr) bool {
	negated := false
	for _, node := range syntax.All[any](tree) {
		var tested []syntax.Operand
		switch n := node.(type) {
		case syntax.Logical:
			negated = negated || n.Op == "not"
			if n.Truth {
				tested = append(tested, n.Args[0].(syntax.Test).Left)
			}
		case syntax.Test:
			switch {
			case n.Op == "distinct":
				tested = append(tested, n.Left, n.Args[0])
			case n.Op != "null":
				negated = negated || n.Not
			case negated || !n.Not:
				tested = append(tested, n.Left)
			}
		case syntax.Operand:
			if n.Calls("coalesce") && len(n.Call.Args) > 0 {
				tested = n.Call.Args[:len(n.Call.Args)-1]
			}
		}
		if slices.ContainsFunc(tested, hasParam) {
			return true
		}
	}
	return false
}

// hasParam reports whether an operand is a parameter, or is computed from one without a subquery.
func hasParam(o syntax.Operand) bool {
	return o.Kind == syntax.IsParam || o.Call != nil && slices.ContainsFunc(o.Call.Args, hasParam)
}

// route returns the restrictive policies of a table that test only the row and the claims, as one
// condition. A change that fails it needs no read by PostgreSQL.
func (pl *planner) route(t *survey.Table, readers survey.Roles) string {
	var parts []string
	for _, p := range t.Policies {
		if p.Permissive || !decidesReads(p) || p.Roles == 0 {
			continue
		}
		r := newReach(pl.db)
		r.follow(p.Using, scope{})
		ungranted := func(c row.Column) bool { return r.words[c.Name] && t.Columns[c.Name].Select&readers != readers }
		if len(r.tables) > 0 || r.clock != "" || pl.unconfiguredSetting(r) != "" || slices.ContainsFunc(t.Def.Columns, ungranted) {
			continue
		}
		p.Command, p.Check = "SELECT", ""
		alone, db := *t, *pl.db
		alone.Policies = []survey.Policy{{Command: "SELECT", Permissive: true, Roles: survey.Everyone, Using: "true"}, p}
		db.Tables = []*survey.Table{&alone}
		tables, rules := rls.Import(&db, map[row.Name]string{t.Name: "alone"}, pl.translatorOptions())
		translated := tables[t.Name]
		if condition := translated.Select.Condition; translated.Select.Problem == "" && len(rules) == 0 && pl.deviation(r, []string{condition}) == "" {
			parts = append(parts, "("+condition+")")
		}
	}
	return strings.Join(parts, " AND ")
}

func (pl *planner) translatorOptions() rls.Options {
	decides := func(name string) bool { return decidesRole(pl.set.Config, name) }
	return rls.Options{Settings: pl.set.Config.Settings, Token: true, Role: pl.chosen, DecidesRole: decides}
}

var notInName = regexp.MustCompile(`\W`)

// translateAll gives the translator only the read policies. See [planner.translateCommand] for
// others.
func (pl *planner) translateAll() {
	reads, names := *pl.db, map[row.Name]string{}
	reads.Tables = nil
	taken := map[string]bool{}
	for _, t := range pl.db.Tables {
		copied := *t
		copied.Policies = nil
		for _, p := range t.Policies {
			if decidesReads(p) {
				p.Command, p.Check = "SELECT", ""
				copied.Policies = append(copied.Policies, p)
			}
		}
		reads.Tables = append(reads.Tables, &copied)
		if t.RowSecurity && t.Def != nil {
			base := Prefix + notInName.ReplaceAllString(strings.ToLower(t.Table), "_")
			name := base
			for n := 2; taken[name]; n++ {
				name = fmt.Sprint(base, "_", n)
			}
			names[t.Name], taken[name] = name, true
		}
	}
	options := pl.translatorOptions()
	options.Clock = true
	tables, rules := rls.Import(&reads, names, options)
	pl.translation = &translation{tables: tables, names: names}
	pl.set.Rules, pl.set.Inner = map[string]query.Rule{}, map[string]query.Visibility{}
	for _, rule := range rules {
		rule.Name, rule.Where = Prefix+rule.Name, prefixCalls(Prefix, rule.Where, rules)
		pl.set.Rules[rule.Name] = rule
	}
	for table, name := range names {
		pl.set.Inner[name] = query.Visibility{From: table.String(), Visible: prefixCalls(Prefix, tables[table].Select.Condition, rules)}
	}
}

// claimPaths returns the settings that hold one claim.
func claimPaths(c sqlrole.Config) map[string]string {
	paths := map[string]string{}
	for name, source := range c.Settings {
		if path, ok := source.(string); ok && path != sqlrole.AllClaims && !sqlrole.IsFixed(path) && !strings.Contains(path, `"`) {
			paths[name], paths[strings.ToLower(name)] = path, path
		}
	}
	return paths
}

func isSingleClaim(setting string) bool {
	return setting == "request.jwt.claim" || strings.HasPrefix(setting, "request.jwt.claim.")
}

// prefixCalls puts a prefix before the calls of rules.
func prefixCalls(prefix, condition string, rules []query.Rule) string {
	tree, _ := syntax.ParseCondition(condition) // [planner.deviation] reports an error.
	var out strings.Builder
	copied := 0
	for _, o := range syntax.All[syntax.Operand](tree) {
		if o.Call != nil && slices.ContainsFunc(rules, func(r query.Rule) bool { return r.Name == o.Text }) {
			out.WriteString(condition[copied:o.Pos] + prefix)
			copied = o.Pos
		}
	}
	return out.String() + condition[copied:]
}

// closure follows the rules and inner policies that a condition uses. It returns the condition with
// theirs, their whole definitions, and the parameters of all.
func (s *Set) closure(condition string) (conditions, definitions, params []string) {
	used := map[string]string{}
	conditions = []string{condition}
	for i := 0; i < len(conditions); i++ {
		tree, _ := syntax.ParseCondition(conditions[i]) // [planner.deviation] reports an error.
		params = append(params, paramsOf(tree)...)
		for _, name := range namesUsedBy(tree) {
			if !strings.HasPrefix(name, Prefix) || used[name] != "" {
				continue
			}
			rule, inner := s.Rules[name], s.Inner[name]
			used[name] = strings.Join(slices.Concat([]string{name, inner.From, inner.Visible, rule.Where}, rule.Args), " ")
			for _, next := range []string{rule.Where, inner.Visible} {
				if next != "" {
					conditions = append(conditions, next)
				}
			}
		}
	}
	return conditions, slices.Sorted(maps.Values(used)), params
}

// namesUsedBy returns the names that a condition calls or selects from.
func namesUsedBy(tree syntax.Expr) (names []string) {
	for _, o := range syntax.All[syntax.Operand](tree) {
		if o.Call != nil {
			names = append(names, o.Text)
		}
	}
	for _, item := range syntax.All[syntax.FromItem](tree) {
		names = append(names, item.Name.Text)
	}
	return names
}
