package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/cmd/tidewire/internal/server"
)

// keyLookupLimit bounds how long check waits for a database that it can do without.
const keyLookupLimit = 3 * time.Second

// documentNamesOf consults the database only if a pattern has several placeholders. The file does
// not say whether they make up a composite key, or one of them is stored nowhere.
func documentNamesOf(ctx context.Context, cfg config.Config) server.DocumentNames {
	names := server.ReadDocumentNames(ctx, nil, cfg)
	if !names.NeedDatabase() || cfg.Database == config.PlaceholderURL {
		return names
	}
	ctx, cancel := context.WithTimeout(ctx, keyLookupLimit)
	defer cancel()
	db, closeDB, err := server.InspectDatabase(ctx, cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		return names
	}
	defer closeDB()
	return server.ReadDocumentNames(ctx, db, cfg)
}
