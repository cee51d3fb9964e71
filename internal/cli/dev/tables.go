package dev

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/cli/scaffold"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
)

// eagerTables is how many tables are followed from the start. Each takes a lock or six triggers, so
// the others wait until they are opened on the start page.
const eagerTables = 25

// largeSchema is the number of tables above which only the first is followed from the start. SQLite
// parses the whole schema again for each table that gets triggers.
const largeSchema = 200

// devTables is what the start page shows of a database.
type devTables struct {
	devFeed
	Engine string     `json:"engine"`
	Tables []devTable `json:"tables"`
	// Private means that the configuration has its own queries, so only the start page has
	// previews.
	Private bool `json:"private"`
}

type devTable struct {
	Name     string   `json:"name"`
	Skipped  string   `json:"skipped,omitempty"` // the reason
	Query    string   `json:"query,omitempty"`
	Followed bool     `json:"followed"`
	Columns  []string `json:"columns,omitempty"`
	Key      []string `json:"key,omitempty"`
	Hidden   []string `json:"hidden,omitempty"`
	Order    string   `json:"order,omitempty"`
}

// withPreviews adds read-only queries over the tables of --database to a configuration.
func (d *dev) withPreviews(ctx context.Context, cfg config.Config) (config.Config, devTables, error) {
	page := devTables{Tables: []devTable{}, Private: len(cfg.Entities)+len(cfg.Queries) > 0}
	if d.opts.Source.Database == "" {
		return cfg, page, nil
	}
	plan, err := scaffold.Propose(ctx, cfg, scaffold.Options{Preview: true, Queries: scaffold.PerKey}, d.opts.Stderr)
	if err != nil {
		return cfg, page, err
	}
	page.Engine = sqldialect.Of(d.databases[cfg.Database].catalog.Engine()).Title
	page.note("Warning: --database previews every row, ignoring row-level security and access rules.")
	prefix, guard := "", "public"
	if page.Private {
		prefix, guard = "dev.", server.StartPageGuard
	} else if zone, _ := plan.MySQLTimestamps(); zone != "" {
		cfg.MySQL.Timestamps = cmp.Or(cfg.MySQL.Timestamps, zone)
	} else if plan.UTC() && cfg.Postgres.Timestamps == "" {
		cfg.Postgres.Timestamps = "utc"
	} else if plan.UnknownZone() != "" && cfg.Postgres.Timestamps == "" {
		cfg.Postgres.Timestamps = "local"
	}
	cfg.Entities, cfg.Queries = slices.Clip(cfg.Entities), slices.Clip(cfg.Queries)
	for i, e := range plan.Entities {
		eager := i == 0 || i < eagerTables && len(plan.Entities) <= largeSchema
		t := devTable{Name: e.From, Query: prefix + e.Queries[0].Name, Hidden: e.Hide, Order: e.Queries[0].Order, Followed: eager || d.opened[e.From]}
		for k, c := range e.Table.Def.Columns {
			if !c.Unreadable && !slices.Contains(e.Hide, c.Name) {
				t.Columns = append(t.Columns, c.Name)
			}
			if slices.Contains(e.Table.Def.Key, k) {
				t.Key = append(t.Key, c.Name)
			}
		}
		if page.Tables = append(page.Tables, t); t.Followed {
			d.opened[e.From] = true // a new table must not displace it
			addPreview(&cfg, e, t.Columns, prefix, guard)
		}
	}
	for _, s := range plan.Skipped {
		page.Tables = append(page.Tables, devTable{Name: s.Table, Skipped: s.Reason})
	}
	return cfg, page, nil
}

func addPreview(cfg *config.Config, e *scaffold.Entity, columns []string, prefix, guard string) {
	if slices.ContainsFunc(cfg.Queries, func(q declared.Query) bool { // such a table cannot have an entity
		return strings.EqualFold(row.ParseName(e.Table.Def.Engine, q.From).String(), e.Table.String())
	}) {
		list := e.Queries[0]
		cfg.Queries = append(cfg.Queries, declared.Query{
			Name: prefix + list.Name, From: e.From, Columns: columns, Order: list.Order, Limit: max(list.Limit, list.Page.Size), Guard: guard,
			Visible: "TRUE", Unfiltered: true,
		})
		return
	}
	cfg.Entities = append(cfg.Entities, declared.Entity{Name: prefix + e.Name, From: e.From, Visible: "TRUE", Unfiltered: true, Columns: columns})
	for _, d := range e.Queries {
		q := declared.Query{Name: prefix + d.Name, Entity: prefix + e.Name, Where: d.Where, Order: d.Order, Limit: d.Limit, Guard: guard}
		q.Page.Size = d.Page.Size
		cfg.Queries = append(cfg.Queries, q)
	}
}

// serveTables lists the tables. A POST also starts to follow the one in ?open=.
func (d *dev) serveTables(w http.ResponseWriter, r *http.Request, page devTables) {
	name := r.URL.Query().Get("open")
	if r.Method == http.MethodPost && slices.ContainsFunc(page.Tables, func(t devTable) bool { return t.Name == name && t.Query != "" && !t.Followed }) {
		select {
		case d.toOpen <- name:
		case <-r.Context().Done():
		}
	}
	rest.Answer(w, page)
}

// String is the summary for the terminal.
func (t devTables) String() string {
	var names []string
	var skipped string
	for _, table := range t.Tables {
		if table.Skipped != "" {
			skipped += "Skipped " + scaffold.Printable(table.Name+": "+table.Skipped) + "\n"
		} else {
			names = append(names, scaffold.Printable(table.Name))
		}
	}
	if len(names) > eagerTables {
		names = append(names[:eagerTables], "and more on the start page")
	}
	if names == nil {
		return skipped + t.devFeed.String()
	}
	return "Tables: " + strings.Join(names, ", ") + "\n" + skipped + t.devFeed.String()
}
