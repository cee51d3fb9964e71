package postgres

import (
	"context"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/db/bulk"
	"github.com/tidewire/tidewire/storage/postgres/internal/settingnames"
)

// codeVersionSQL changes with the code that a write may run. Each write behind a pooler compares
// it, so catalogs that grow with the number of tables contribute only their newest row.
const codeVersionSQL = `concat_ws(' ', (SELECT sum(xmin::text::int8) FROM pg_catalog.pg_proc WHERE oid >= 16384),
	(SELECT sum(xmin::text::int8) FROM pg_catalog.pg_policy), (SELECT sum(xmin::text::int8) FROM pg_catalog.pg_rewrite WHERE oid >= 16384),
	(SELECT max(oid) FROM pg_catalog.pg_attrdef), (SELECT max(oid) FROM pg_catalog.pg_constraint), (SELECT max(oid) FROM pg_catalog.pg_trigger))`

// codeSQL selects that version, and the code that may use settings, each after its kind.
const codeSQL = `SELECT 'version', ` + codeVersionSQL + `
	UNION ALL SELECT CASE WHEN EXISTS (SELECT FROM pg_depend WHERE classid = p.tableoid AND objid = p.oid AND deptype = 'e')
		THEN 'extension' ELSE 'source' END, prosrc FROM pg_proc p WHERE oid >= 16384 AND prosrc ~* 'set|show'
	UNION ALL SELECT 'tree', tree FROM (
		SELECT concat(polqual, polwithcheck) FROM pg_policy
		UNION ALL SELECT concat(proargdefaults, to_jsonb(p) ->> 'prosqlbody') FROM pg_proc p WHERE oid >= 16384
		UNION ALL SELECT concat(ev_qual, ev_action) FROM pg_rewrite WHERE oid >= 16384
		UNION ALL SELECT adbin::text FROM pg_attrdef
		UNION ALL SELECT typdefaultbin::text FROM pg_type
		UNION ALL SELECT conbin::text FROM pg_constraint
		UNION ALL SELECT tgqual::text FROM pg_trigger) AS trees (tree) WHERE tree ~ '` + settingnames.CallNode + `'`

const namesPerCheck = 256

// usedSettings are the custom settings that one version of the code uses.
type usedSettings struct {
	settingnames.Set
	version string // empty if they have to be read
}

// customSettings keeps the names of the custom settings. It is safe for concurrent use.
type customSettings struct {
	warn sync.Once

	mu       sync.Mutex       // guards below
	declared settingnames.Set // in statements of the configuration
	edits    int              // of declared
	used     usedSettings
}

// declare adds the settings of a declared statement.
func (c *customSettings) declare(sql string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.declared
	c.declared.AddSource(sql)
	if len(c.declared.Names) != len(before.Names) || c.declared.Computed != before.Computed {
		c.edits++
		c.used.version = ""
	}
}

func (c *customSettings) current() usedSettings {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.used
}

// load reads the names on the caller's connection, which is in no transaction.
func (c *customSettings) load(ctx context.Context, d *Database, conn *pgconn.PgConn) (usedSettings, error) {
	c.mu.Lock()
	used := usedSettings{Set: c.declared}
	edits := c.edits
	c.mu.Unlock()
	rows, err := script(ctx, conn, d.ownScript(catalogSettings+"; "+codeSQL))
	if err != nil {
		return used, err
	}
	for _, r := range rows {
		used.add(r[0], r[1])
	}
	// A name may be that of an extension's setting, which the role may neither read nor change.
	used.Names, err = bulk.Passing(used.Names, namesPerCheck, func(names []string) (bool, error) {
		_, err := script(ctx, conn, d.ownScript("SELECT pg_catalog.set_config(name, NULL, true) FROM ("+definedAmong(names)+") AS s"))
		if state := sqlState(err); state == "42501" || state == "55P02" {
			return false, nil
		}
		return err == nil, err
	})
	if err != nil {
		return used, err
	}
	if used.Computed {
		c.warn.Do(func() {
			d.log.Warn("a function or statement computes the name of a setting, so writes clear the custom settings of pooled sessions " +
				"that no code names; give Tidewire a role of its own, and thus its own pool")
		})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.edits == edits {
		c.used = used
	}
	return used, nil
}

// add takes a row of codeSQL.
func (u *usedSettings) add(kind, text string) {
	switch kind {
	case "version":
		u.version = text
	case "tree":
		u.AddTree(text)
	case "source":
		u.AddSource(text)
	case "extension": // Their tools for administrators often take the name of any setting.
		computed := u.Computed
		u.AddSource(text)
		u.Computed = computed
	}
}

// definedAmong selects those of some settings that the session has. Resetting another one would
// turn its value from NULL into the empty string.
func definedAmong(names []string) string {
	return `SELECT name FROM pg_catalog.unnest('{` + strings.Join(names, ",") + `}'::text[]) AS name WHERE pg_catalog.current_setting(name, true) IS NOT NULL`
}
