package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/mutation"
)

// Idempotency keys are stored in a schema of their own, out of sight of migration tools. The table
// is in public if an earlier version created it, or if the role may not create a schema. When both
// tables exist, as during a rolling upgrade they may, every key is stored in both.
const (
	keySchema  = "tidewire_meta"
	ownKeys    = keySchema + ".tidewire_mutations"
	publicKeys = "public.tidewire_mutations"

	locateKeys = `SELECT ARRAY(SELECT nspname || '.' || relname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
		WHERE relname = 'tidewire_mutations' AND nspname IN ('public', '` + keySchema + `') ORDER BY nspname)`
	createKeySchema = "CREATE SCHEMA IF NOT EXISTS " + keySchema + "; "

	// keyTablesCache names the tables in the custom data of a connection.
	keyTablesCache = "tidewire.keyTables"
)

// errKeysMoved means that the key tables are no longer those that the connection has cached.
var errKeysMoved = errors.New("postgres: the table of idempotency keys was moved or dropped")

// revokeDefaults removes what default privileges in public have granted to other roles.
func revokeDefaults(table string) string {
	return `DO $$ DECLARE who text; BEGIN
		FOR who IN SELECT DISTINCT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END FROM pg_class, aclexplode(relacl)
			WHERE oid = '` + table + `'::regclass AND grantee <> relowner
		LOOP EXECUTE 'REVOKE ALL ON ` + table + ` FROM ' || who; END LOOP; END $$`
}

// createKeysSQL returns a script that fails at once if the table exists. It must not go on to the
// index then, because even IF NOT EXISTS waits for every open write to the table.
func createKeysSQL(table string) string {
	return `CREATE TABLE ` + table + ` (actor text COLLATE "C" NOT NULL, key text COLLATE "C" NOT NULL, hash bytea NOT NULL, ` +
		`answer text, at timestamptz NOT NULL DEFAULT now(), PRIMARY KEY (actor, key)); ` +
		`CREATE INDEX IF NOT EXISTS tidewire_mutations_at ON ` + table + ` (at)`
}

// keyTables returns the tables of keys. It creates one if there is none.
func (w writes) keyTables(ctx context.Context, conn *pgx.Conn, refresh bool) ([]string, error) {
	cache := conn.PgConn().CustomData()
	tables, cached := cache[keyTablesCache].([]string)
	if cached && !refresh {
		return tables, nil
	}
	for range 3 {
		if err := conn.QueryRow(ctx, locateKeys, pgx.QueryExecModeExec).Scan(&tables); err != nil {
			return nil, away(ctx, err)
		}
		if len(tables) > 0 {
			cache[keyTablesCache] = tables
			return tables, nil
		}
		if cached && w.d != nil {
			w.d.log.Error("the table of idempotency keys was dropped; retries of earlier mutations will be applied again")
		}
		if err := w.createKeys(ctx, conn); err != nil {
			return nil, err
		}
	}
	return nil, away(ctx, errKeysMoved)
}

// createKeys creates the table in the best place that the role's privileges allow.
func (w writes) createKeys(ctx context.Context, conn *pgx.Conn) (err error) {
	for _, sql := range []string{createKeySchema + createKeysSQL(ownKeys), createKeysSQL(ownKeys), createKeysSQL(publicKeys) + "; " + revokeDefaults(publicKeys)} {
		_, err = script(ctx, conn.PgConn(), w.d.ownScript(sql))
		switch state := sqlState(err); {
		case err == nil, state == "23505", state == "42P06", state == "42P07", state == "42710": // another node may be faster
			return nil
		case state != "42501" && state != "3F000":
			return away(ctx, err)
		}
	}
	return fmt.Errorf("postgres: the role may not create the table of idempotency keys; run %sGRANT USAGE, CREATE ON SCHEMA %s TO %s: %w", createKeySchema, keySchema, sqltext.Quote(conn.Config().User), err)
}

// Forget implements [mutation.Store].
func (w writes) Forget(ctx context.Context, age time.Duration, limit int) (n int, err error) {
	pooled, err := w.acquire(ctx)
	if err != nil {
		return 0, away(ctx, err)
	}
	defer pooled.Release()
	tables, err := w.keyTables(ctx, pooled.Conn.Conn, true)
	for _, table := range tables {
		tag, err := pooled.Exec(ctx, w.d.ownScript(fmt.Sprintf(`DELETE FROM %[1]s WHERE (actor, key) IN (
			SELECT actor, key FROM %[1]s WHERE at < now() - %f * interval '1 second' ORDER BY at LIMIT %d FOR UPDATE SKIP LOCKED)`, table, age.Seconds(), limit)))
		if err != nil {
			return n, fmt.Errorf("postgres: delete expired idempotency keys: %w", err)
		}
		n = max(n, int(tag.RowsAffected()))
	}
	return n, err
}

// Claim implements [mutation.Tx].
func (tx *writeTx) Claim(ctx context.Context, actor, key string, hash []byte) (*mutation.Kept, error) {
	for i, table := range tx.tables {
		var claimed bool
		var current []string
		err := tx.QueryRow(ctx, `WITH claim AS (INSERT INTO `+table+` (actor, key, hash) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING RETURNING 1) `+
			locateKeys+`, EXISTS (SELECT FROM claim)`, actor, key, hash).Scan(&current, &claimed)
		switch state := sqlState(err); {
		case state == "42P01", state == "3F000", err == nil && !slices.Equal(current, tx.tables):
			return nil, errKeysMoved
		case err != nil:
			return nil, err
		case claimed:
			continue
		}
		for _, earlier := range tx.tables[:i] {
			if _, err := tx.Exec(ctx, `DELETE FROM `+earlier+` WHERE actor = $1 AND key = $2`, actor, key); err != nil {
				return nil, err
			}
		}
		var k mutation.Kept
		err = tx.QueryRow(ctx, `SELECT hash, answer FROM `+table+` WHERE actor = $1 AND key = $2`, actor, key).Scan(&k.Hash, &k.Answer)
		if errors.Is(err, pgx.ErrNoRows) { // it has just expired, or is too new for this snapshot
			return nil, fmt.Errorf("%w: %w", mutation.ErrAgain, err)
		}
		return &k, err
	}
	tx.actor, tx.key = actor, key
	return nil, nil
}

// keys checks that the role can store idempotency keys, and advises moving them out of public.
func (c *check) keys(ctx context.Context, role string) {
	tables := c.ask(ctx, `SELECT nspname, has_schema_privilege(n.oid, 'USAGE') AND
		(SELECT bool_and(has_table_privilege(c.oid, p)) FROM unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) AS p)
		FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relname = 'tidewire_mutations' AND nspname IN ('public', $1)`, keySchema)
	may := c.ask(ctx, `SELECT coalesce((SELECT has_schema_privilege(oid, 'CREATE') FROM pg_namespace WHERE nspname = $1), has_database_privilege(current_database(), 'CREATE')),
		(SELECT has_schema_privilege(oid, 'CREATE') FROM pg_namespace WHERE nspname = 'public')`, keySchema)
	if c.stop {
		return
	}
	schema := createKeySchema + "GRANT USAGE, CREATE ON SCHEMA " + keySchema + " TO " + sqltext.Quote(role)
	if len(tables) == 0 && may[0][0] != "t" {
		c.add(CodeMutations, may[0][1] != "t", "the role "+role+" may not create "+ownKeys+" for idempotency keys", schema)
	}
	for _, t := range tables {
		table := t[0] + ".tidewire_mutations"
		switch {
		case t[1] != "t":
			c.add(CodeMutations, true, "the role "+role+" may not use the table "+table,
				"GRANT USAGE ON SCHEMA "+t[0]+" TO "+sqltext.Quote(role)+"; GRANT SELECT, INSERT, UPDATE, DELETE ON "+table+" TO "+sqltext.Quote(role))
		case table == publicKeys:
			move := schema + "; ALTER TABLE " + publicKeys + " SET SCHEMA " + keySchema
			if len(tables) > 1 {
				move = "BEGIN; LOCK " + publicKeys + "; INSERT INTO " + ownKeys + " TABLE " + publicKeys + " ON CONFLICT DO NOTHING; DROP TABLE " + publicKeys + "; COMMIT"
			}
			c.add(CodeMutations, false, "idempotency keys are in "+publicKeys+", which migration tools may drop; move them once every node runs this version", move)
		}
	}
}
