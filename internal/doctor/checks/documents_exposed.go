package checks

import (
	"context"
	"fmt"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/server"
)

// exposedDocuments finds the ways in which clients reach the edits of a document past its row
// guard.
func (x *examination) exposedDocuments(ctx context.Context) {
	for i, doc := range x.cfg.Documents {
		updates := row.ParseName(x.db.Engine(), doc.Updates)
		report := func(how, fix string) {
			message := fmt.Sprintf("%s: %s, which bypasses the row guard", listed("documents", i, doc.Pattern), how)
			x.found(finding.Warn("DOCUMENT_EXPOSED", doc.Pattern, message, fix).About("document"))
		}
		reportReader := func(kind, name, from string) {
			if from != "" && row.ParseName(x.db.Engine(), from) == updates {
				report(fmt.Sprintf("the %s %q exposes %s", kind, name, updates), "remove the "+kind)
			}
		}
		for _, e := range x.cfg.Entities {
			reportReader("entity", e.Name, e.From)
		}
		for _, q := range x.cfg.Queries {
			reportReader("query", q.Name, q.From)
		}
		if x.isGrantedToClients(ctx, updates) {
			report(fmt.Sprintf("the roles of clients may use %s directly", updates), "run "+enableRowSecurity(updates))
		}
	}
}

// isGrantedToClients reports whether the client roles of Supabase may use a table that has no
// row-level security.
func (x *examination) isGrantedToClients(ctx context.Context, table row.Name) bool {
	granted, err := sqldialect.Of(x.db.Engine()).IsOpenToClients(ctx, sqldialect.Latest{DB: x.db}, table)
	if err != nil {
		x.failDatabase(server.MarkOutage(x.db, err))
	}
	return granted
}
