package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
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

// warnOfUndecidedNames prints the patterns that could not be judged, and returns their number.
func warnOfUndecidedNames(out io.Writer, names server.DocumentNames) (count int) {
	for i, d := range names.Declared {
		if undecided := d.Undecided(); len(undecided) > 0 {
			count++
			fmt.Fprintf(out, "warn  documents[%d] %q: the primary key of entity %q could not be read; names that differ only outside it are one document\n",
				i, d.Pattern, d.Row.Entity)
			fmt.Fprintf(out, "      fix: list {%s} in row.key if in that key, or else in columns; tidewire doctor says how to keep what is stored\n",
				strings.Join(undecided, "}, {"))
		}
	}
	return count
}
