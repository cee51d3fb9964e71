package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// publicationComment marks a publication that Tidewire has created.
const publicationComment = "Created by Tidewire"

// Uninstall removes the durable slot, the idempotency keys, and the publication if it is named
// tidewire or was created by Tidewire. With logs it also drops the schemas of every cluster engine
// in the database. It returns the statements that it ran, and those for what it left. It fails
// while a server replicates from the database, or committed events wait for the backend.
func (d *Database) Uninstall(ctx context.Context, logs bool) (ran, left []string, err error) {
	active, err := d.query(ctx, `SELECT FROM pg_replication_slots WHERE active AND database = current_database()
		AND (slot_name = $1 OR temporary AND slot_name LIKE 'tidewire\_%')`, d.opts.Slot)
	if err != nil {
		return nil, nil, fmt.Errorf("postgres: uninstall: %w", err)
	}
	if len(active) > 0 {
		return nil, nil, errors.New("postgres: uninstall: a Tidewire server is using the database; stop it first")
	}
	if err := d.requireDelivered(ctx); err != nil {
		return nil, nil, fmt.Errorf("postgres: uninstall: %w", err)
	}
	// The slot comes last, because dropping it cannot be rolled back.
	rows, err := d.query(ctx, `
		SELECT 1, format('DROP PUBLICATION %I', pubname), pubname = 'tidewire' OR obj_description(oid, 'pg_publication') = $2 FROM pg_publication WHERE pubname = $1
		UNION ALL SELECT 2, 'DROP TABLE ' || t, true FROM unnest((`+locateKeys+`)) AS t
		UNION ALL SELECT 2, format('DROP TABLE %I.%I', nspname, relname), true `+eventTables+`
		UNION ALL SELECT 2, format('DROP TABLE %I.%I', schemaname, tablename), true FROM pg_tables
			WHERE schemaname = $3 AND tablename IN ('tidewire_secret', 'tidewire_generations', 'tidewire_deletions', 'tidewire_checkpoints')
		UNION ALL SELECT 3, format('DROP SCHEMA %I', nspname), true FROM pg_namespace WHERE nspname = $3
		UNION ALL SELECT 4, format('DROP SCHEMA %I CASCADE', nspname), $4::bool AND obj_description(oid, 'pg_namespace') LIKE 'Tidewire logs%'
			FROM pg_namespace n WHERE `+isLogSchema+`
		UNION ALL SELECT 5, format('SELECT pg_drop_replication_slot(%L)', slot_name), true FROM pg_replication_slots
			WHERE slot_name = $5 AND plugin = 'pgoutput' AND database = current_database()
		ORDER BY 1, 2`, d.opts.Publication, publicationComment, keySchema, fmt.Sprint(logs), d.opts.Slot)
	if err != nil {
		return nil, nil, fmt.Errorf("postgres: uninstall: %w", err)
	}
	for _, r := range rows {
		if r[2] == "t" {
			ran = append(ran, r[1])
		} else {
			left = append(left, r[1])
		}
	}
	sql := strings.Join(ran, "; ")
	if _, err := d.script(ctx, "BEGIN; SET LOCAL lock_timeout = '5s'; "+sql+"; COMMIT"); err != nil {
		return nil, nil, fmt.Errorf("postgres: uninstall: %w; nothing was changed; run as the owner: %s", err, sql)
	}
	return ran, left, nil
}
