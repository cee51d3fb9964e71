package scaffold

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/secrets"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// View is the proposal for one view: an sql query that runs under the role of the actor.
//
// One change of the shared guard opens everything that was written. So a view is declared only if
// it shows no more than the proposed entities would: all its rows pass policies, and it reads no
// column that looks secret. Any other view is written as a comment, with the reason.
type View struct {
	Name, From string
	// Caution is why the query is only a comment. It is empty if the query is declared.
	Caution string
	Hide    []string

	table *survey.Table
	sql   string
	clock bool
}

// offersView reports whether a relation is a view that signed-in users may read, in a database
// whose policies the configuration will follow.
func offersView(t *survey.Table, o Options) bool {
	follows := o.Plans != nil && o.Plans.Assumable&survey.SignedIn != 0 && !o.CopyPolicies
	unusableColumn := func(c row.Column) bool { return unusable(c.Name) }
	if !follows || t.View == "" || unusable(t.Table) || slices.ContainsFunc(t.ViewColumns, unusableColumn) {
		return false
	}
	shown, _ := viewColumns(t)
	return shown != nil
}

// viewColumns sorts the columns of a view that signed-in users may read.
func viewColumns(t *survey.Table) (shown []row.Column, secret []string) {
	for _, c := range t.ViewColumns {
		switch {
		case t.Columns[c.Name].Select&survey.SignedIn == 0:
		case secrets.Likely(t.Table, c), isVector(t, c):
			secret = append(secret, c.Name)
		default:
			shown = append(shown, c)
		}
	}
	return shown, secret
}

// proposeView completes a view. It comes after the tables, which have the first choice of names.
func (p *Plan) proposeView(v *View, o Options) {
	shown, secret := viewColumns(v.table)
	var list []string
	for _, c := range shown {
		list = append(list, sqltext.Quote(c.Name))
	}
	from := sqltext.QuoteTable(v.table.Name)
	v.Name, v.Hide = p.names.take(camel(v.table.Table)), secret
	v.sql = fmt.Sprintf("SELECT %s FROM %s%s LIMIT %d", strings.Join(list, ", "), from, viewOrder(v.table, shown), pageSize)
	if !v.table.Invoker {
		v.Caution = "it " + readsAsOwner(v.table)
		return
	}
	info, err := o.Analyze(v.sql)
	if err != nil {
		v.Caution = "it cannot be checked: " + err.Error()
		return
	}
	v.clock = info.Clock != ""
	v.Caution = p.viewCaution(info, o)
}

func readsAsOwner(view *survey.Table) string {
	return "reads its tables as its owner, not under the user's policies; fix: ALTER VIEW " + view.SQL() + " SET (security_invoker = true)"
}

// viewOrder returns the clause that decides which rows are the first. A view keeps its own order.
func viewOrder(t *survey.Table, shown []row.Column) string {
	if sqltext.Significant(t.View, sqltext.PostgreSQL).Contains("order") {
		return ""
	}
	var positions []string
	for i, c := range shown {
		if slices.Contains([]row.Kind{row.JSON, row.Array, row.Opaque}, c.Type.Kind) { // These may have no order.
			continue
		}
		if c.Name == "id" {
			return ` ORDER BY "id"`
		}
		positions = append(positions, fmt.Sprint(i+1))
	}
	if positions == nil {
		return ""
	}
	return " ORDER BY " + strings.Join(positions, ", ")
}

// viewCaution returns why a statement over a view could show too much or could not run, or "".
func (p *Plan) viewCaution(info *sqlinfo.Select, o Options) string {
	for _, read := range info.Relations {
		if caution := p.relationCaution(read, o); caution != "" {
			return "it reads " + read.Name.String() + ", " + caution
		}
	}
	for _, f := range info.Functions {
		if f.Schema != "auth" || !slices.Contains([]string{"uid", "jwt", "role", "email"}, f.Table) {
			return "it calls " + f.String() + "(), which may read what the policies or the entities hide"
		}
	}
	if info.Unrepeatable != "" {
		return "it uses " + info.Unrepeatable + ", which no live query may"
	}
	return ""
}

// relationCaution returns a clause about a table or a view that a view should not read, or "".
func (p *Plan) relationCaution(read sqlinfo.Relation, o Options) string {
	t := p.db.Find(read.Name)
	switch {
	case t == nil:
		return "which is no table of the application"
	case t.View != "" && !t.Invoker:
		return "which " + readsAsOwner(t)
	case t.View != "":
		return ""
	case t.Def == nil:
		return "which cannot be followed"
	case !t.RowSecurity:
		return "which has no row-level security"
	case p.skipReason(t, o) != "":
		return "which was skipped"
	case lacksPolicies(t), o.Plans.Plan(t.String()).Readers&survey.SignedIn == 0:
		return "which is closed to signed-in users"
	}
	for _, c := range t.Def.Columns {
		switch {
		case !read.Whole && !slices.Contains(read.Columns, c.Name):
		case secrets.Likely(t.Table, c):
			return "whose column " + c.Name + " looks secret"
		case c.Unreadable || t.Columns[c.Name].Select&survey.SignedIn == 0:
			return "whose column " + c.Name + " is not granted"
		}
	}
	return ""
}

// DeclaredViews counts the views that are more than a comment.
func (p *Plan) DeclaredViews() (n int) {
	for _, v := range p.Views {
		if v.Caution == "" {
			n++
		}
	}
	return n
}

// writeViews adds the views to the queries, and then those that are only suggested.
func (p *Plan) writeViews(w *writer) {
	for _, v := range p.Views {
		if v.Caution == "" {
			w.item("queries", "%s", strings.Join(v.keys(), "\n    "))
		}
	}
	for _, v := range p.Views {
		if v.Caution != "" {
			w.line("  # Review the view %s first: %s", Printable(v.From), Printable(v.Caution))
			w.line("  # - %s", Printable(v.keys().String()))
		}
	}
}

func (v *View) keys() (m mapping) {
	m.set("name", v.Name)
	m = append(m, "guard: *guard", "row_security: true")
	if v.clock {
		m = append(m, "every: 1m")
	}
	m.set("sql", v.sql)
	return m
}
