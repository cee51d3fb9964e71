package rowscan

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// postgresMoment hashes the files of a table and its partitions. The transaction that created each
// row type tells apart two servers that happen to number their files alike.
const postgresMoment = `SELECT hashtextextended(string_agg(c.relfilenode || ' ' || t.xmin::text, ' ' ORDER BY c.oid), 0)::text, pg_current_snapshot()::text
	FROM pg_class c JOIN pg_type t ON t.oid = c.reltype
	WHERE c.oid = ANY (ARRAY(SELECT relid::oid FROM pg_partition_tree($1::regclass)) || $1::regclass::oid)`

// referringTables selects the table and the columns of each enforced foreign key to a primary key,
// if the role can search it cheaply. The columns are in the order of the primary key. It takes the
// condition that the constraint is old.
const referringTables = `SELECT format('%%s %%I.%%I', CASE c.relkind WHEN 'r' THEN 'ONLY' END, n.nspname, c.relname),
		(SELECT string_agg(quote_ident(attname), ', ' ORDER BY array_position(p.conkey, k.confkey[array_position(k.conkey, attnum)]))
		FROM pg_attribute WHERE attrelid = c.oid AND attnum = ANY (k.conkey))
	FROM pg_constraint k
	JOIN pg_constraint p ON p.conrelid = k.confrelid AND p.contype = 'p' AND p.conkey @> k.confkey AND p.conkey <@ k.confkey
	JOIN pg_class c ON c.oid = k.conrelid JOIN pg_namespace n ON n.oid = c.relnamespace
	WHERE k.confrelid = $1::regclass AND k.contype = 'f' AND k.convalidated AND k.conparentid = 0 AND %s
		AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgconstraint = k.oid AND tgenabled = 'D')
		AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT') AND NOT row_security_active(c.oid)
		AND (c.relkind = 'r' AND c.relpages < 1000 OR EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indkey[0] = ANY (k.conkey)))`

type postgresHistory struct {
	snapshot feed.Snapshot
	table    *row.Table
	then     Moment
	// nextID is above the id of every transaction that the snapshot sees.
	nextID int64
}

// nextIDOf reads the second part of a snapshot's text, which is "xmin:xmax:xip".
func nextIDOf(m Moment) (int64, error) {
	_, rest, _ := strings.Cut(m.At, ":")
	xmax, _, _ := strings.Cut(rest, ":")
	return strconv.ParseInt(xmax, 10, 64)
}

func postgresSince(s feed.Snapshot, t *row.Table, then, now Moment) (History, error) {
	nextID, err := nextIDOf(now)
	if err != nil {
		return nil, err
	}
	earlierID, err := nextIDOf(then)
	if err != nil || earlierID > nextID || nextID-earlierID > math.MaxInt32 {
		return nil, ErrUnknown
	}
	return postgresHistory{s, t, then, nextID}, nil
}

// isOld returns the condition that a row was last written before the moment. A row has only the
// lower 32 bits of its transaction's id, so a very old one can pass for new, but never the reverse.
func (h postgresHistory) isOld(alias string) string {
	id := fmt.Sprintf("greatest(1, %[1]d - ((%[1]d - %[2]s.xmin::text::bigint) & %[3]d))", h.nextID, alias, uint32(math.MaxUint32))
	return fmt.Sprintf("txid_visible_in_snapshot(%s, %s)", id, sqltext.Literal(h.then.At))
}

// mayBeNew returns a cheap condition that spares most rows of a scan the test of isOld.
func (h postgresHistory) mayBeNew(alias string) string {
	horizon, ok := h.then.Horizon()
	if !ok || uint32(h.nextID)-horizon > math.MaxInt32/2 { // An age has only 31 bits.
		return "TRUE"
	}
	return fmt.Sprintf("age(%s.xmin) <= (SELECT age('%d'::xid))", alias, horizon)
}

// canReadVersions is false if the role has only been granted columns.
func (h postgresHistory) canReadVersions(ctx context.Context, t *row.Table) (bool, error) {
	const sql = "SELECT '' WHERE has_table_privilege($1::regclass::oid, 'SELECT')"
	found, err := texts(ctx, h.snapshot, row.PostgreSQL, 1, sql, sqltext.QuoteTable(t.Identity()))
	return len(found) > 0, err
}

func (h postgresHistory) Written(ctx context.Context, in Keyed, limit int) ([]row.Row, error) {
	result, names := Project(in.Table, in.Key)
	sql := fmt.Sprintf("SELECT DISTINCT %s FROM %s r WHERE %s AND NOT %s LIMIT %d", names, sqltext.QuoteTable(in.Table.Identity()), h.mayBeNew("r"), h.isOld("r"), limit)
	return h.snapshot.Select(ctx, feed.Select{Table: result, SQL: sql})
}

// RulesOutUnseenDeletion looks for an old version of the row, or of one that refers to it. A
// foreign key would have refused the deletion, or changed the referring row.
func (h postgresHistory) RulesOutUnseenDeletion(ctx context.Context, key []row.Value) (bool, error) {
	name := sqltext.QuoteTable(h.table.Identity())
	referring, err := texts(ctx, h.snapshot, row.PostgreSQL, 2, fmt.Sprintf(referringTables, h.isOld("k")), name)
	if err != nil {
		return false, err
	}
	isReadable, err := h.canReadVersions(ctx, h.table)
	if err != nil {
		return false, err
	}
	type witness struct{ table, columns string }
	var witnesses []witness
	if isReadable {
		_, columns := Project(h.table, h.table.Key)
		witnesses = append(witnesses, witness{name, columns})
	}
	for _, r := range referring {
		witnesses = append(witnesses, witness{r[0].Text(), r[1].Text()})
	}
	placeholders, args := bind(row.PostgreSQL, key)
	for _, w := range witnesses {
		sql := fmt.Sprintf("SELECT '' FROM %s r WHERE (%s) = (%s) AND %s LIMIT 1", w.table, w.columns, placeholders, h.isOld("r"))
		found, err := texts(ctx, h.snapshot, row.PostgreSQL, 1, sql, args...)
		if len(found) > 0 || err != nil {
			return len(found) > 0, err
		}
	}
	return false, nil
}

// Sees reports whether a snapshot of PostgreSQL includes a committed transaction.
func Sees(ctx context.Context, s feed.Snapshot, txID uint64) (bool, error) {
	const sql = "SELECT '' WHERE txid_visible_in_snapshot($1::text::bigint, txid_current_snapshot())"
	found, err := texts(ctx, s, row.PostgreSQL, 1, sql, strconv.FormatUint(txID, 10))
	return len(found) > 0, err
}

// Outlasts reports whether a PostgreSQL table still has a row with a key that is older than a
// committed transaction. It returns [ErrUnknown] if the snapshot does not see that transaction yet.
func Outlasts(ctx context.Context, s feed.Snapshot, in Keyed, key []row.Value, txID uint64) (bool, error) {
	if isSeen, err := Sees(ctx, s, txID); !isSeen {
		return false, cmp.Or(err, ErrUnknown)
	}
	if isReadable, err := (postgresHistory{snapshot: s}).canReadVersions(ctx, in.Table); !isReadable {
		return false, err
	}
	_, columns := Project(in.Table, in.Key)
	placeholders, args := bind(row.PostgreSQL, key)
	sql := fmt.Sprintf("SELECT '' FROM %s WHERE (%s) = (%s) AND ($%d::text::bigint - xmin::text::bigint) & %d BETWEEN 1 AND %d LIMIT 1",
		sqltext.QuoteTable(in.Table.Identity()), columns, placeholders, len(args)+1, uint32(math.MaxUint32), math.MaxInt32)
	found, err := texts(ctx, s, row.PostgreSQL, 1, sql, append(args, strconv.FormatUint(txID, 10))...)
	return len(found) > 0, err
}
