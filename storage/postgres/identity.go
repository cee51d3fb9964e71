package postgres

import (
	"context"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// blocksWrites returns why the server rejects the application's UPDATE and DELETE while the table
// is published, followed by the fix. It is empty if publishing is harmless.
func (x *description) blocksWrites() string {
	for _, n := range append([]node{{Name: sqltext.QuoteTable(x.name()), Identity: x.Identity, Leaf: true}}, x.Nodes...) {
		const harm = ", so publishing it would make every UPDATE and DELETE fail: "
		alter := "ALTER TABLE " + n.Name
		switch {
		case !n.Leaf:
		case n.Identity == "n":
			return "its replica identity is nothing" + harm + alter + " REPLICA IDENTITY DEFAULT"
		case n.Identity == "i" && len(x.key()) == 0 && len(x.Primary) > 0:
			return "the index of its replica identity was dropped" + harm + alter + " REPLICA IDENTITY DEFAULT"
		case len(x.key()) == 0 && x.UniqueIndex != "" && x.Kind == "r":
			return "it has no primary key" + harm + alter + " REPLICA IDENTITY " + x.keylessIdentity()
		case n.Identity == "d" && len(x.Primary) == 0, n.Identity == "i" && len(x.key()) == 0:
			return "it has no primary key (or only a deferrable one)" + harm + alter + " ADD PRIMARY KEY (…)"
		case n.Identity == "f" && x.hasVirtual():
			return "it has a virtual generated column and REPLICA IDENTITY FULL" + harm + alter + " REPLICA IDENTITY DEFAULT"
		case x.NoGenerated != "" && (n.Identity == "f" && x.hasGenerated() || x.generatedKey()):
			return "its replica identity has a generated column that the publication omits" + harm + publishGenerated(x.NoGenerated)
		}
	}
	return ""
}

// keylessIdentity is the replica identity to advise for a table with only a unique index. USING
// INDEX blocks writes once a migration drops that index, so it is only for tables on which FULL
// could block them.
func (x *description) keylessIdentity() string {
	if x.version >= 180000 && x.hasGenerated() {
		return "USING INDEX " + sqltext.Quote(x.UniqueIndex)
	}
	return "FULL"
}

func (x *description) hasVirtual() bool {
	return slices.ContainsFunc(x.Columns, func(c column) bool { return c.Virtual })
}

func (x *description) hasGenerated() bool {
	return slices.ContainsFunc(x.Columns, func(c column) bool { return c.Generated })
}

func (x *description) generatedKey() bool {
	return slices.ContainsFunc(x.Columns, func(c column) bool { return c.Generated && slices.Contains(x.key(), c.Name) })
}

func publishGenerated(publication string) string {
	return "ALTER PUBLICATION " + publication + " SET (publish_generated_columns = stored)"
}

// unblock takes a table out of the publication if a migration has made its membership block the
// application's writes. It is published again when it is next used and fit.
func (d *Database) unblock(ctx context.Context, x *description) {
	if x == nil || d.opts.Inspect || !strings.HasPrefix(x.Published, "table ") || x.blocksWrites() == "" {
		return
	}
	drop := "ALTER PUBLICATION " + d.opts.Publication + " DROP TABLE " + sqltext.QuoteTable(x.name())
	if _, err := d.script(ctx, "BEGIN; SET LOCAL lock_timeout = '1s'; "+drop+"; COMMIT"); err != nil && sqlState(err) != "42704" {
		d.log.Error("the publication blocks writes to a table", "table", x.name().String(), "reason", x.blocksWrites(), "fix", drop, "error", err)
		return
	}
	d.log.Warn("table removed from the publication", "table", x.name().String(), "reason", x.blocksWrites())
}

// blocked warns of published tables, declared or not, whose writes the publication blocks.
func (c *check) blocked(ctx context.Context) {
	all, err := c.d.describe(ctx, `(n.nspname, c.relname) IN (SELECT schemaname, tablename FROM pg_publication_tables WHERE pubname = $1)`)
	if err != nil {
		c.found = append(c.found, unreachable("URL", err))
	}
	for _, x := range all {
		if cause, fix, found := strings.Cut(x.blocksWrites(), ": "); found {
			cause, _, _ = strings.Cut(cause, ", so ")
			c.add(CodeBlocksWrites, false, "publication "+c.d.opts.Publication+" makes UPDATE and DELETE on "+x.name().String()+" fail: "+cause, fix+", or stop publishing the table")
		}
	}
}
