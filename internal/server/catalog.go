package server

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/server/config"
)

// withClock is the Every of conditions that are compiled only to check them. It allows $now.
const withClock = time.Hour

// catalogOf has all rules and entities of a configuration, so that their order does not matter.
func catalogOf(ctx context.Context, db feed.Database, cfg config.Config) query.Catalog {
	described := dbschema.In(ctx, db)
	c := query.Catalog{Entities: map[string]query.Visibility{}, Rules: map[string]query.Rule{}}
	c.Schema = dburl.Schema(string(cfg.Database))
	c.Table = func(name row.Name) (*row.Table, error) {
		table, err := described.Table(ctx, name)
		if err != nil {
			return nil, MarkOutage(db, err)
		}
		return table, table.RequireZone()
	}
	for _, e := range cfg.Entities {
		c.Entities[e.Name] = query.Visibility{
			From: e.From, Visible: e.Visible, Policy: e.Policy != "", RowSecurity: e.RowSecurity, Columns: declared.NoneIsNil(e.Columns), Hide: e.Hide,
			Write: e.Write, Update: e.Update, UpdateCheck: e.UpdateCheck,
		}
	}
	for _, r := range cfg.Rules {
		c.Rules[r.Name] = r.Definition()
	}
	c.ForeignKeys = ForeignKeyReader(ctx, db)
	c.Sets, c.Analyze = map[string]query.Set{}, analyzer(ctx, db)
	for _, s := range cfg.Sets {
		c.Sets[s.Name] = s.Definition()
	}
	return c
}

// ForeignKeyReader reads foreign keys as the engine does, so that an include is checked with the
// columns by which it is served. The engine that it makes is never run.
func ForeignKeyReader(
	ctx context.Context, db feed.Database,
) func(row.Name) ([]sqlinfo.ForeignKey, error) {
	read := live.New(live.Options{Database: db}).Catalog(ctx).ForeignKeys
	if read == nil {
		return nil
	}
	return func(table row.Name) ([]sqlinfo.ForeignKey, error) {
		keys, err := read(table)
		return keys, MarkOutage(db, err)
	}
}

// writeRules returns the key and the condition of each write rule that an entity can have.
func writeRules(e declared.Entity) [][2]string {
	return [][2]string{{"write", e.Write}, {"insert", e.Insert}, {"update", e.Update}, {"update_check", e.UpdateCheck}, {"delete", e.Delete}}
}

// ruleOf defines the query by which a write rule of an entity is checked.
func ruleOf(e declared.Entity, condition string) query.Definition {
	return query.Definition{Name: e.Name, Visible: condition, Columns: []string{}, Every: withClock}
}

// checkWriteRules compiles an entity's write rules, also those that no mutation uses yet.
func checkWriteRules(ctx context.Context, db feed.Database, catalog query.Catalog, e declared.Entity, table *row.Table) error {
	for _, rule := range writeRules(e) {
		if table == nil || rule[1] == "" {
			continue
		}
		q, err := query.CompileWith(ruleOf(e, rule[1]), table, catalog)
		if err == nil {
			err = tryQuery(ctx, db, q)
		}
		if errors.Is(err, ErrUnreachable) {
			return err
		} else if err != nil {
			return errors.New(strings.Replace(err.Error(), "visible at ", rule[0]+" at ", 1))
		}
	}
	return nil
}
