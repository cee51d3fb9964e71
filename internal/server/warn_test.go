package server

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/server/config"
)

func TestChannelsAreMissedOnlyIfNothingElseIsDeclared(t *testing.T) {
	t.Parallel()
	for name, cfg := range map[string]config.Config{
		"nothing":   {},
		"documents": {Documents: make([]config.Document, 1)},
		"streams":   {DurableStreams: make([]config.DurableStream, 1)},
		"endpoints": {Database: "sqlite:app.db", BackendKeys: make([]config.Key, 1)},
		"queries":   {Queries: make([]declared.Query, 1)},
	} {
		var log strings.Builder
		(&Server{cfg: cfg, Log: slog.New(slog.NewTextHandler(&log, nil))}).Warn()
		if got, want := strings.Contains(log.String(), "no channels are declared"), name == "nothing"; got != want {
			t.Errorf("with %s, the warning is %v, want %v", name, got, want)
		}
	}
}
