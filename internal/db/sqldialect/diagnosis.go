package sqldialect

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// Diagnosis has the questions about a catalog that only doctor asks. Each concerns a mistake that
// only some databases allow, so the others answer that there is none.
type Diagnosis interface {
	// LooseReferences returns the foreign key columns under whose equality their key is not unique.
	LooseReferences(context.Context, Selector) ([]LooseReference, error)
	// DeclaresCollations reports whether a column may have a collation that makes its foreign key
	// loose, and that only the table's description shows.
	DeclaresCollations(context.Context, Selector) (bool, error)
	// CascadeTrigger examines the trigger that stands in for ON DELETE CASCADE on a table.
	CascadeTrigger(ctx context.Context, s Selector, name string, on row.Name) (TriggerState, error)
	// RoleLacking returns the connected role if it lacks a privilege, and otherwise "".
	RoleLacking(context.Context, Selector, Privilege) (string, error)
	// IsSupabase reports whether the database has the roles through which Supabase serves tables.
	IsSupabase(context.Context, Selector) (bool, error)
	// IsOpenToClients reports whether those roles may use a table that has no row-level security.
	IsOpenToClients(context.Context, Selector, row.Name) (bool, error)
}

// LooseReference is a foreign key column that can match several rows.
type LooseReference struct {
	From, To row.Name
	// KeyType is the type and collation that the column should have.
	Column, KeyType string
}

// TriggerState is the result of [Diagnosis.CascadeTrigger].
type TriggerState uint8

const (
	// TriggerFits means that the trigger is right, or that the database needs none.
	TriggerFits TriggerState = iota
	// TriggerMissing means that there is no trigger of that name.
	TriggerMissing
	// TriggerIgnoresSpelling means that the trigger compares keys by their collation.
	TriggerIgnoresSpelling
)

// Privilege is the right to run a command on a table, or on one column if Column is set.
type Privilege struct {
	Command string
	Table   row.Name
	Column  string
}

// noMistakes is the [Diagnosis] of a database that allows none of its mistakes.
type noMistakes struct{}

func (noMistakes) LooseReferences(context.Context, Selector) ([]LooseReference, error) {
	return nil, nil
}

func (noMistakes) DeclaresCollations(context.Context, Selector) (bool, error) { return false, nil }

func (noMistakes) CascadeTrigger(context.Context, Selector, string, row.Name) (TriggerState, error) {
	return TriggerFits, nil
}

func (noMistakes) RoleLacking(context.Context, Selector, Privilege) (string, error) { return "", nil }

func (noMistakes) IsSupabase(context.Context, Selector) (bool, error) { return false, nil }

func (noMistakes) IsOpenToClients(context.Context, Selector, row.Name) (bool, error) {
	return false, nil
}

// findsRow reports whether a statement returns a row. It must select one column of text.
func findsRow(ctx context.Context, s Selector, e row.Engine, sql string, args ...any) (bool, error) {
	found, err := s.Select(ctx, TextQuery(e, row.Name{}, sql, args...))
	return len(found) > 0, err
}

type sqliteDiagnosis struct{ noMistakes }

func (sqliteDiagnosis) DeclaresCollations(ctx context.Context, s Selector) (bool, error) {
	return findsRow(ctx, s, row.SQLite, `SELECT '' FROM sqlite_schema
		WHERE type = 'table' AND name NOT GLOB '_tidewire_*' AND sql LIKE '%COLLATE%'`)
}

func (sqliteDiagnosis) CascadeTrigger(ctx context.Context, s Selector, name string, on row.Name) (TriggerState, error) {
	const named = "SELECT '' FROM sqlite_schema WHERE type = 'trigger' AND name = ?1"
	exists, err := findsRow(ctx, s, row.SQLite, named, name)
	if !exists {
		return TriggerMissing, err
	}
	const loose = named + " AND tbl_name = ?2 COLLATE NOCASE AND sql NOT LIKE '%COLLATE%BINARY%'"
	isLoose, err := findsRow(ctx, s, row.SQLite, loose, name, on.Table)
	if isLoose {
		return TriggerIgnoresSpelling, nil
	}
	return TriggerFits, err
}

type postgresDiagnosis struct{ noMistakes }

// looseReferencesSQL finds the foreign key columns under whose equality their key is not unique.
// One kind has its own nondeterministic collation. The other is a char(n), to which PostgreSQL
// converts a varchar key.
const looseReferencesSQL = `SELECT json_build_object(
		'from', json_build_object('schema', fn.nspname, 'table', f.relname),
		'to', json_build_object('schema', tn.nspname, 'table', t.relname),
		'column', own.attname,
		'keyType', format_type(target.atttypid, target.atttypmod) || ' COLLATE ' || target.attcollation::regcollation)::text
	FROM pg_constraint CROSS JOIN unnest(conkey, confkey) pair (own_number, target_number)
	JOIN pg_attribute own ON own.attrelid = conrelid AND own.attnum = own_number
	JOIN pg_attribute target ON target.attrelid = confrelid AND target.attnum = target_number
	JOIN pg_collation l ON l.oid = own.attcollation
	JOIN pg_class f ON f.oid = conrelid JOIN pg_namespace fn ON fn.oid = f.relnamespace
	JOIN pg_class t ON t.oid = confrelid JOIN pg_namespace tn ON tn.oid = t.relnamespace
	WHERE contype = 'f' AND conparentid = 0 AND (NOT collisdeterministic AND target.attcollation NOT IN (0, own.attcollation)
		OR own.atttypid = 'bpchar'::regtype AND target.atttypid = 'varchar'::regtype)
	ORDER BY 1`

func (postgresDiagnosis) LooseReferences(ctx context.Context, s Selector) ([]LooseReference, error) {
	return selectJSON[LooseReference](ctx, s, TextQuery(row.PostgreSQL, row.Name{}, looseReferencesSQL))
}

func (postgresDiagnosis) RoleLacking(ctx context.Context, s Selector, p Privilege) (string, error) {
	test := "has_table_privilege($1, $2)"
	args := []any{sqltext.QuoteTable(p.Table), p.Command}
	if p.Column != "" {
		test = "has_column_privilege($1, $3, $2)"
		args = append(args, p.Column)
	}
	sql := "SELECT current_user::text WHERE NOT " + test
	found, err := s.Select(ctx, TextQuery(row.PostgreSQL, row.Name{}, sql, args...))
	if len(found) == 0 {
		return "", err
	}
	return found[0][0].Text(), nil
}

func (postgresDiagnosis) IsSupabase(ctx context.Context, s Selector) (bool, error) {
	const sql = "SELECT '' FROM pg_roles, pg_namespace WHERE rolname = 'anon' AND nspname = 'auth'"
	return findsRow(ctx, s, row.PostgreSQL, sql)
}

func (postgresDiagnosis) IsOpenToClients(ctx context.Context, s Selector, table row.Name) (bool, error) {
	const sql = `SELECT '' FROM pg_class, pg_roles
		WHERE pg_class.oid = to_regclass($1) AND NOT relrowsecurity AND rolname IN ('anon', 'authenticated')
		AND has_any_column_privilege(pg_roles.oid, pg_class.oid, 'SELECT, INSERT')`
	return findsRow(ctx, s, row.PostgreSQL, sql, sqltext.QuoteTable(table))
}
