// Package scaffold proposes a configuration for an existing database. Everything that it writes is
// closed to clients, and every query is compiled before it is proposed.
package scaffold

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tidewire/tidewire/internal/base/snake"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/secrets"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

// Options configures [New]. The zero value takes all tables.
type Options struct {
	Schema    string   // only this schema
	Tables    []string // only tables that match one of these patterns
	Framework string   // assumed if there is no migration table
	AppZone   string   // Laravel's APP_TIMEZONE
	Preview   bool     // ignore row-level security, and propose no mutations
	Queries   Queries  // empty means [Auto]

	RowSecurity  sqlrole.Config
	Plans        *rlsplan.Set // of the tables with policies, by their full names
	CopyPolicies bool         // write translated rules in place of row_security
	// Analyze describes a SELECT. It is needed with Plans.
	Analyze func(sql string) (*sqlinfo.Select, error)
}

// Plan is a proposed configuration. The zero value has no database.
type Plan struct {
	Framework string
	Entities  []*Entity
	Views     []*View
	Skipped   []Skipped
	// QueriesLimited means that [Auto] has chosen one query for each table.
	QueriesLimited bool
	// Advice names the flags that the policies seem to need, or is empty.
	Advice string
	// ForLaravel leaves authentication and channels to the Laravel package.
	ForLaravel bool

	db       *survey.Database
	security sqlrole.Config
	copies   bool
	appZone  string
	rules    []query.Rule
	byTable  map[row.Name]*Entity
	users    map[row.Name]bool // see [findUsers]
	shapes   map[row.Name]*shape
	members  map[row.Name][]membership // by the table whose rows have members
	catalog  query.Catalog
	names    namespace // of queries and mutations, which share a TypeScript module

	entityNames namespace
}

// Skipped is a table without an entity.
type Skipped struct{ Table, Reason string }

// Entity is the proposal for one table.
type Entity struct {
	Name, From string
	Table      *survey.Table
	Hide       []string
	Queries    []query.Definition // the first lists the table
	Serving    Serving            // empty without row-level security
	Cause      string             // why it is evaluated, partial or closed
	Notes      []string           // what was left out, and why

	list      string     // the name of the first query
	policies  *rls.Table // nil without row-level security
	shown     []string
	writable  []string
	withheld  []string            // shown, and not writable
	fixed     []string            // set on insert only
	scope     []survey.ForeignKey // the references through which a row is visible
	mutations []mutation
	junctions []junction
	suggested *suggestion
	trash     trash
	deleted   *Entity // shows the rows in the trash, or is nil
}

// New proposes entities, queries and mutations.
func New(db *survey.Database, o Options) *Plan {
	p := &Plan{Framework: o.Framework, db: db, security: o.RowSecurity, copies: o.CopyPolicies, byTable: map[row.Name]*Entity{}, names: namespace{}}
	p.catalog = query.Catalog{Table: db.Describe, Entities: map[string]query.Visibility{}, Rules: map[string]query.Rule{}}
	p.appZone = o.AppZone
	p.detectLaravel()
	p.users = findUsers(db)
	entities := p.selectTables(o)
	if !o.Preview {
		p.importPolicies(entities, o)
	}
	for _, r := range p.rules {
		p.catalog.Rules[r.Name] = r
	}
	for _, e := range p.Entities {
		for i, c := range e.Table.Def.Columns {
			if c.Unreadable {
				e.Notes = append(e.Notes, "the database role may not read "+c.Name)
			} else if secrets.Likely(e.Table.Table, c) || isVector(e.Table, c) && !slices.Contains(e.Table.Def.Key, i) {
				e.Hide = append(e.Hide, c.Name)
			} else if !e.hasPolicies() || slices.Contains(e.policies.Select.Columns, c.Name) {
				e.shown = append(e.shown, c.Name)
			}
		}
		visible := rls.Closed
		if e.hasPolicies() && p.copies {
			visible = e.policies.Select.Condition
		}
		p.catalog.Entities[e.Name] = query.Visibility{From: e.From, Visible: visible, Columns: e.shown}
		p.noteJunction(e)
	}
	if !o.Preview {
		p.classify()
		for _, e := range p.Entities {
			e.trash = p.findTrash(e)
		}
		p.suggestRules()
	}
	p.QueriesLimited = cmp.Or(o.Queries, Auto) == Auto && len(p.Entities) > maxTablesPerKey
	for _, e := range p.Entities {
		p.proposeList(e)
		if o.Queries != PerTable && !p.QueriesLimited {
			p.proposeQueriesByKey(e)
		}
		if !o.Preview {
			p.proposeMutations(e)
		}
	}
	for _, e := range p.Entities {
		p.proposeTrash(e)
	}
	for _, v := range p.Views {
		p.proposeView(v, o)
	}
	return p
}

// selectTables creates the entities and the views, and returns the names of the entities.
func (p *Plan) selectTables(o Options) map[row.Name]string {
	p.entityNames = namespace{}
	entities := map[row.Name]string{}
	supabase := p.db.Roles&survey.Anonymous != 0 && p.db.Find(row.Name{Schema: "auth", Table: "users"}) != nil
	for _, t := range p.db.Tables {
		p.Framework = cmp.Or(frameworks[t.Table], p.Framework)
		from := t.String()
		if row.ParseName(p.db.Engine, t.Table) == t.Name {
			from = t.Table
		}
		chosen := slices.ContainsFunc(o.Tables, func(pattern string) bool {
			short, _ := path.Match(pattern, from)
			full, _ := path.Match(pattern, t.String())
			return short || full
		})
		if o.Schema != "" && t.Schema != o.Schema || !chosen && (len(o.Tables) > 0 || supabase && supabaseSchema.MatchString(t.Schema)) {
			continue
		}
		if offersView(t, o) {
			p.Views = append(p.Views, &View{From: from, table: t})
			continue
		}
		if reason := p.skipReason(t, o); reason != "" {
			p.Skipped = append(p.Skipped, Skipped{from, reason})
			continue
		}
		base := cmp.Or(snake.Case(bareName(t)), "item")
		e := &Entity{Name: p.entityNames.take(camel(singular(base))), From: from, Table: t, list: p.names.take(camel(plural(base)))}
		p.Entities, p.byTable[t.Name], entities[t.Name] = append(p.Entities, e), e, e.Name
	}
	return entities
}

func (p *Plan) skipReason(t *survey.Table, o Options) string {
	named := slices.Contains(o.Tables, t.Table) || slices.Contains(o.Tables, t.String())
	// A policy for clients says more about a table than its name does.
	forClients := !o.Preview && hasClientPolicy(t)
	ofLaravel := p.Framework == "Laravel" && slices.Contains(laravelTables, bareName(t)) && !named
	switch {
	case (frameworkTable.MatchString(t.Table) || ofLaravel) && !forClients:
		return "it belongs to a framework or a migration tool"
	case t.Problem != "":
		return t.Problem
	case t.Def.Keyless:
		return "it has no primary key, so only rules and includes can read it"
	case strings.Contains(t.Schema, "."):
		return "the name of its schema has a dot"
	case unusable(t.Table) || slices.ContainsFunc(t.Def.Columns, func(c row.Column) bool { return unusable(c.Name) }):
		return "a name is empty or not UTF-8"
	case slices.ContainsFunc(t.Def.Key, func(k int) bool { return secrets.Likely(t.Table, t.Def.Columns[k]) }):
		return "its primary key looks secret, and clients always receive the key"
	case holdsCredentials(t) && !p.users[t.Name] && !named && (!forClients || keyMayBeCookie(t)):
		return "it seems to hold login sessions or credentials; if not, name it in init --tables"
	case holdsDocuments(t) && !named:
		return "it seems to hold the edits of documents; if not, name it in init --tables"
	case lacksPolicies(t) && !o.Preview && !named && p.usesPolicies():
		return "it has row-level security and no policy, so no client may read it; to give it rules of your own, name it in init --tables"
	}
	if _, err := query.Compile(query.Definition{Name: "all", Limit: pageSize, Columns: []string{t.Def.Columns[t.Def.Key[0]].Name}}, t.Def); err != nil {
		return err.Error()
	}
	return ""
}

// lacksPolicies reports whether a table has row-level security and no policy. Drizzle's enableRLS()
// makes such tables, to close a hosted data API while the backend connects as their owner.
func lacksPolicies(t *survey.Table) bool { return t.RowSecurity && len(t.Policies) == 0 }

// usesPolicies reports whether the application decides access by policies.
func (p *Plan) usesPolicies() bool {
	return slices.ContainsFunc(p.db.Tables, func(t *survey.Table) bool {
		return len(t.Policies) > 0 && !supabaseSchema.MatchString(t.Schema)
	})
}

// hasClientPolicy reports whether a policy lets a client role read rows of a table.
func hasClientPolicy(t *survey.Table) bool {
	return t.RowSecurity && slices.ContainsFunc(t.Policies, func(p survey.Policy) bool {
		reads := p.Command == "SELECT" || p.Command == "ALL"
		return reads && p.Permissive && p.Roles&selectors(t) != 0 && p.Using != "" && p.Using != "false"
	})
}

func unusable(name string) bool { return name == "" || !utf8.ValidString(name) }

// UTC reports whether the framework stores UTC in PostgreSQL's timestamp columns.
func (p *Plan) UTC() bool {
	return p.db != nil && !sqldialect.Of(p.db.Engine).DynamicTypes && slices.Contains([]string{"Prisma", "Drizzle", "Rails"}, p.Framework)
}

// UnknownZone returns the database's time zone, if a timestamp column may hold either its times or
// those of UTC.
func (p *Plan) UnknownZone() string {
	if p.db == nil {
		return ""
	}
	for _, t := range p.db.Tables {
		for i := 0; t.Def != nil && i < len(t.Def.Columns); i++ {
			if zone := t.Def.Columns[i].UnknownZone; zone != "" {
				return zone
			}
		}
	}
	return ""
}

// followsPolicies reports whether anything that is written depends on row-level security.
func (p *Plan) followsPolicies() bool {
	return len(p.Views) > 0 || slices.ContainsFunc(p.Entities, (*Entity).hasPolicies)
}

// Copies reports whether policies are copied into rules.
func (p *Plan) Copies() bool { return p.copies }
