package checks

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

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

// looseReference is a row of [looseReferencesSQL].
type looseReference struct {
	From, To        row.Name
	Column, KeyType string
}

// postgresReferenceCollations is [examination.referenceCollations] for PostgreSQL.
func (x *examination) postgresReferenceCollations(ctx context.Context) {
	if len(x.cfg.Entities) == 0 {
		return
	}
	found, err := selectTexts(ctx, x.db, looseReferencesSQL)
	if err != nil {
		x.failDatabase(err)
		return
	}
	hasEntity := map[row.Name]bool{}
	for _, e := range x.cfg.Entities {
		hasEntity[row.ParseName(row.PostgreSQL, e.From)] = true
	}
	for _, r := range found {
		var loose looseReference
		if err := json.Unmarshal([]byte(r[0].Text()), &loose); err != nil {
			x.failDatabase(err)
			return
		}
		if hasEntity[loose.From] || hasEntity[loose.To] {
			x.warnOfLooseReference(loose)
		}
	}
}

func (x *examination) warnOfLooseReference(loose looseReference) {
	subject := fmt.Sprintf("%s (%s)", loose.From, loose.Column)
	x.warn("REFERENCE_COLLATION", subject,
		fmt.Sprintf("%s can match several rows of %s, %s", subject, loose.To, mixedUpKeys),
		fmt.Sprintf("give the column the type and collation of the key, which locks the table and may rewrite it: ALTER TABLE %s ALTER %s TYPE %s;",
			sqltext.QuoteTable(loose.From), sqltext.Quote(loose.Column), loose.KeyType))
}
