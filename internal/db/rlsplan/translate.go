package rlsplan

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/claims"
	"github.com/tidewire/tidewire/internal/db/rls"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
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
	definitions, params := pl.set.closure(condition)
	if reason := pl.deviation(r, append([]string{condition}, definitions...)); reason != "" {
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
		s := lexCondition(condition)
		for i, t := range s {
			switch {
			case t.Kind != sqltext.Param:
			case t.Text == "actor.role" || strings.HasPrefix(t.Text, "actor.role."):
				return "the policies read the claim role"
			case bare >= 0 && s.allowsForNull(i):
				return "the policies may test " + r.settings[bare].name + " for NULL, but it is empty without its claim; use nullif"
			}
		}
	}
	return ""
}

// allowsForNull reports whether a test of the parameter at a position may hold if that is NULL.
func (s text) allowsForNull(i int) bool {
	if s.at(i+1).Is("is") && s.at(i+2).Is("not") && s.at(i+3).Is("null") {
		return slices.ContainsFunc(s[:i], func(t sqltext.Token) bool { return t.Is("not") && !s.follows(t, "is") })
	}
	return s.at(i+1).Is("is") || s.at(i-1).Is("from") || s.at(i-2).Is("coalesce")
}

// follows reports whether a token comes right after a keyword.
func (s text) follows(t sqltext.Token, keyword string) bool {
	return s.at(slices.Index(s, t) - 1).Is(keyword)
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

func lexCondition(condition string) text {
	tokens, _ := sqltext.Lex(condition, sqltext.Condition) // the translator has compiled it
	return tokens
}

// prefixCalls puts a prefix before the calls of rules.
func prefixCalls(prefix, condition string, rules []query.Rule) string {
	var out strings.Builder
	s, copied := lexCondition(condition), 0
	for i, t := range s {
		if t.Kind == sqltext.Word && s.at(i+1).Is("(") && slices.ContainsFunc(rules, func(r query.Rule) bool { return r.Name == t.Text }) {
			out.WriteString(condition[copied:t.Pos] + prefix)
			copied = t.Pos
		}
	}
	return out.String() + condition[copied:]
}

// closure returns the rules and inner policies that a condition uses, and the parameters of all.
func (s *Set) closure(condition string) (definitions, params []string) {
	used := map[string]string{}
	for rest := []string{condition}; len(rest) > 0; rest = rest[1:] {
		for _, t := range lexCondition(rest[0]) {
			if t.Kind == sqltext.Param {
				params = append(params, t.Text)
			}
			if t.Kind != sqltext.Word || !strings.HasPrefix(t.Text, Prefix) || used[t.Text] != "" {
				continue
			}
			rule, inner := s.Rules[t.Text], s.Inner[t.Text]
			used[t.Text] = strings.Join(slices.Concat([]string{t.Text, inner.From, inner.Visible, rule.Where}, rule.Args), " ")
			rest = append(rest, rule.Where, inner.Visible)
		}
	}
	return slices.Sorted(maps.Values(used)), params
}
