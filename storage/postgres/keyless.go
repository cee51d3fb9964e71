package postgres

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// This file follows a table without any key, such as the join tables of Rails. Under REPLICA
// IDENTITY FULL, its changes have whole rows. Those do not tell equal rows apart, so only live
// endpoints can use them, and [Database.Table] still refuses the table.

// TableWithoutKey implements [sqlinfo.KeylessFollower].
func (d *Database) TableWithoutKey(ctx context.Context, name row.Name) (*row.Table, error) {
	return d.follow(ctx, name, func(x *description) string {
		if fix := x.missingIdentity(); fix != "" {
			return "it has no primary key: " + fix
		}
		return x.unfollowable()
	})
}

// mayBeKeyless reports whether only the whole row can identify a row of the table in the stream.
func (x *description) mayBeKeyless() bool {
	return len(x.Primary) == 0 && len(x.Unique) == 0 && x.Kind == "r" && !x.hasGenerated()
}

func (x *description) isKeyless() bool { return x.Identity == "f" && x.mayBeKeyless() }

// unfitAfter is [description.unfit] for a table of the feed. One that loses its key leaves the
// feed, because its readers may rely on that key.
func (x *description) unfitAfter(before *description) string {
	if before.isKeyless() {
		return x.unfollowable()
	}
	return x.unfit()
}

// missingIdentity returns the statement that lets the feed follow a table without a primary key. It
// is empty if none is needed, or if none would help.
func (x *description) missingIdentity() string {
	hasRemedy := x.mayBeKeyless() || x.Kind == "r" && x.UniqueIndex != ""
	if x.Identity != "d" || len(x.Primary) > 0 || x.Partition || !hasRemedy {
		return ""
	}
	return "ALTER TABLE " + sqltext.QuoteTable(x.name()) + " REPLICA IDENTITY " + x.keylessIdentity()
}

func useWholeRowAsKey(t *row.Table) {
	t.Keyless = true
	for i := range t.Columns {
		t.Key = append(t.Key, i)
	}
}
