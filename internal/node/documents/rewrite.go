package documents

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/write"
)

// standing is a row's place in the queue of the changed webhook. Only rows with the same standing
// are merged. All rows of a table without that webhook have the zero value.
type standing struct {
	notified bool
	actor    string
}

// rewrite replaces some rows, given as pairs of id and size, by their unions. Only what its own
// transaction has deleted is merged, so other nodes may do the same meanwhile. delivered, which may
// be nil, reports the rows that leave the queue.
func (d *document) rewrite(ctx context.Context, l *layout, sizes []row.Row, delivered func(row.Row) bool) error {
	s := d.service
	var ids []row.Value
	bytes := 0
	for _, r := range sizes {
		ids = append(ids, r[0])
		bytes += int(r[1].Int())
	}
	release, err := s.reserve(ctx, bytes)
	if err != nil {
		return err
	}
	defer release()
	return s.transact(ctx, func(tx write.Tx) error {
		rows, err := l.deleteRows(ctx, tx, d.key, ids)
		if err != nil || len(rows) == 0 {
			return err
		}
		s.tables.forgetRows(l, rows)
		groups := map[standing][]row.Row{}
		for _, r := range rows {
			var st standing
			if l.queued {
				st.notified = r[2].Int() != 0 || delivered != nil && delivered(r)
			}
			if l.queued && !st.notified {
				st.actor = r[3].Text()
			}
			groups[st] = append(groups[st], r)
		}
		for st, group := range groups {
			if err := d.insertUnion(ctx, l, tx, st, group); err != nil {
				return err
			}
		}
		return nil
	})
}

// insertUnion inserts the union of some deleted rows. Those that are not updates are put back as
// they were.
func (d *document) insertUnion(ctx context.Context, l *layout, tx write.Tx, st standing, rows []row.Row) error {
	insert := func(data []byte) error {
		return l.insert(ctx, tx, newRow{key: d.key, data: data, notified: st.notified, actor: st.actor})
	}
	merged, unreadable := d.merge(rows)
	for _, u := range unreadable {
		if err := insert([]byte(u.data)); err != nil {
			return err
		}
	}
	if len(unreadable) == len(rows) {
		return nil
	}
	return insert(merged.Encode())
}
