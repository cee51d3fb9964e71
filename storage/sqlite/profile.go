package sqlite

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// ProfileTable implements [sqlinfo.Profiler]. It counts up to 100,000 rows.
func (d *Database) ProfileTable(ctx context.Context, t *row.Table) (*sqlinfo.Profile, error) {
	p := &sqlinfo.Profile{}
	return p, d.read(ctx, func(r *feedReader) error {
		rows, err := r.number("SELECT count(*) FROM (SELECT 1 FROM main." + sqltext.Quote(t.Table) + " LIMIT 100000)")
		if p.Rows = int(rows); err != nil {
			return err
		}
		s, err := r.describe(t.Table)
		if err != nil {
			return err
		}
		if s.alias {
			p.Indexes = [][]row.OrderKey{{{Column: t.Key[0]}}}
		}
		keys, err := r.all(`SELECT seqno, cid, x.name, "desc", coll FROM pragma_index_list(?, 'main') i, pragma_index_xinfo(i.name, 'main') x ORDER BY i.name, seqno`, t.Table)
		for _, k := range keys {
			collation := row.SQLiteType("", k[4].Text(), false).Collation
			key := row.OrderKey{Column: t.Column(k[2].Text()), Desc: k[3].Bool(), Bytes: collation == row.C}
			if k[1].Int() == -1 && s.alias { // the rowid ends every index
				key.Column = t.Key[0]
			} else if key.Column >= 0 && !key.Bytes && collation != t.Columns[key.Column].Type.Collation {
				key.Column = -1
			}
			if k[0].Int() == 0 {
				p.Indexes = append(p.Indexes, nil)
			}
			p.Indexes[len(p.Indexes)-1] = append(p.Indexes[len(p.Indexes)-1], key)
		}
		return err
	})
}
