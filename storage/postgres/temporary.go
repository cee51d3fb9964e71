package postgres

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

const temporaryPrefix = "tidewire_dev_"

// CheckReplication returns what keeps this role from replicating, and whether
// [Options.Publication] exists. It changes nothing.
func (d *Database) CheckReplication(ctx context.Context) (found []Finding, published bool) {
	c := &check{d: d}
	if c.server(ctx); !c.stop {
		c.replication(ctx)
	}
	rows := c.ask(ctx, `SELECT FROM pg_publication WHERE pubname = $1`, d.opts.Publication)
	return c.found, len(rows) > 0
}

// CheckPublishing returns what keeps this role from creating a publication of these tables.
func (d *Database) CheckPublishing(ctx context.Context, tables []row.Name) []Finding {
	var names [][]byte
	for _, n := range tables {
		names = append(names, []byte(n.String()))
	}
	c := &check{d: d}
	for _, r := range c.ask(ctx, `SELECT 'this role may not create a publication', format('GRANT CREATE ON DATABASE %I TO %I', current_database(), current_user)
			WHERE NOT has_database_privilege(current_database(), 'CREATE')
		UNION ALL SELECT format('only its owner can publish %s', min(c.oid::regclass::text)), format('connect as %s', relowner::regrole)
			FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
			WHERE nspname || '.' || relname = ANY ($1::text[]) AND NOT pg_has_role(relowner, 'USAGE') GROUP BY relowner`, string(textArray(names))) {
		c.add(CodePublication, true, r[0], r[1])
	}
	return c.found
}

// TemporaryPublication returns a new name for [Options.Publication], and a function that drops that
// publication. An idle connection of the same name marks it as in use, so this also drops the
// publications of processes that were killed.
func (d *Database) TemporaryPublication(ctx context.Context) (name string, drop func(context.Context) error, err error) {
	remove := func(ctx context.Context, name string) error {
		if _, err := d.script(ctx, "BEGIN; SET LOCAL lock_timeout = '5s'; DROP PUBLICATION IF EXISTS "+sqltext.Quote(name)+"; COMMIT"); err != nil {
			return fmt.Errorf("postgres: DROP PUBLICATION %s: %w", name, err)
		}
		return nil
	}
	abandoned, err := d.query(ctx, `SELECT pubname FROM pg_publication WHERE pubname ~ $1 AND obj_description(oid, 'pg_publication') = $2
		AND pg_has_role(pubowner, 'USAGE') AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE application_name = pubname)`,
		"^"+temporaryPrefix+"[a-z2-7]{26}$", publicationComment)
	if err != nil {
		return "", nil, fmt.Errorf("postgres: publication: %w", err)
	}
	for _, r := range abandoned {
		if err := remove(ctx, r[0]); err != nil {
			return "", nil, err
		}
	}
	name = temporaryPrefix + strings.ToLower(rand.Text()[:26])
	config := d.replication.Load().Copy() // it does not go through a pooler
	delete(config.RuntimeParams, "replication")
	config.RuntimeParams["application_name"] = name
	mark, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return "", nil, fmt.Errorf("postgres: publication: %w", err)
	}
	return name, func(ctx context.Context) error {
		defer func() { _ = mark.Close(ctx) }()
		return remove(ctx, name)
	}, nil
}
