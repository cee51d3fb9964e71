package cli

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/cli/scaffold"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
)

// rowSecurity returns what --role, --anonymous-role and --setting say. NAME:MEMBER is a member of a
// JSON object.
func (c *initCmd) rowSecurity() (sqlrole.Config, error) {
	var config sqlrole.Config
	if c.Role != sqlrole.DefaultRole {
		config.Role = c.Role
	}
	if c.AnonymousRole != sqlrole.DefaultAnonymousRole {
		config.AnonymousRole = c.AnonymousRole
	}
	if len(c.Setting) > 0 { // these would otherwise replace the default
		config.Settings = map[string]any{sqlrole.ClaimsSetting: sqlrole.AllClaims}
	}
	for _, key := range slices.Sorted(maps.Keys(c.Setting)) {
		name, member, isMember := strings.Cut(key, ":")
		if !isMember {
			config.Settings[name] = c.Setting[key]
			continue
		}
		if _, whole := c.Setting[name]; whole || member == "" {
			return config, &usageError{fmt.Errorf("--setting %s: map either all of %s or its named members", key, name)}
		}
		members, ok := config.Settings[name].(map[string]any)
		if !ok {
			members = map[string]any{}
			config.Settings[name] = members
		}
		members[member] = c.Setting[key]
	}
	if err := config.Check(); err != nil {
		return config, &usageError{fmt.Errorf("--role, --anonymous-role or --setting: %w", err)}
	}
	return config, nil
}

// reportViews lists the views that need a review, and counts all.
func reportViews(w io.Writer, plan *scaffold.Plan) {
	for _, v := range plan.Views {
		if v.Hide != nil {
			reportLine(w, "hidden", v.From, strings.Join(v.Hide, ", "))
		}
		if v.Caution != "" {
			reportLine(w, "review", v.From, v.Caution)
		}
	}
	if declared := plan.DeclaredViews(); len(plan.Views) > 0 {
		fmt.Fprintf(w, "Views: %d declared as queries, %d suggested in comments.\n", declared, len(plan.Views)-declared)
	}
}

// reportTotals lists the tables that are not served in the ordinary way, with those of one cause on
// one line, and then counts all tables.
func reportTotals(w io.Writer, plan *scaffold.Plan) {
	count := map[scaffold.Serving]int{}
	for _, e := range plan.Entities {
		count[e.Serving]++
	}
	for _, serving := range []scaffold.Serving{scaffold.Evaluated, scaffold.Partial, scaffold.Closed} {
		byCause := map[string][]string{}
		for _, e := range plan.Entities {
			if e.Serving == serving {
				byCause[e.Cause] = append(byCause[e.Cause], e.From)
			}
		}
		for _, cause := range slices.Sorted(maps.Keys(byCause)) {
			reportLine(w, string(serving), strings.Join(byCause[cause], ", "), cause)
		}
	}
	for _, s := range plan.Skipped {
		reportLine(w, "skipped", s.Table, s.Reason)
	}
	if count[""] == len(plan.Entities) {
		return
	}
	totals := fmt.Sprintf("%d translated, %d evaluated by the database", count[scaffold.Translated], count[scaffold.Evaluated])
	if plan.Copies() {
		totals = fmt.Sprintf("%d imported, %d imported in part", count[scaffold.Imported], count[scaffold.Partial])
	}
	fmt.Fprintf(w, "Tables: %s, %d closed, %d without row-level security, %d skipped.\n", totals, count[scaffold.Closed], count[""], len(plan.Skipped))
}

func reportLine(w io.Writer, mark, table, text string) {
	fmt.Fprintf(w, "  %-8s %s\n", mark, scaffold.Printable(table+": "+text))
}
