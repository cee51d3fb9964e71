package cli

import (
	"log/slog"
	"testing"

	"github.com/tidewire/tidewire/internal/server/resources"
)

func TestLoweredDefaultsAreLoggedAndNeedNoRestart(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, documentTables)
	s := serve(t, documentConfig("sqlite:"+path, "'page.{id}'"), env{"GOMEMLIMIT": "1GiB", "TIDEWIRE_LIMITS_DOCUMENT_BYTES": "1GiB"})
	wantInText(t, s.stderr.String(), "key=limits.total_result_bytes from=268435456 to=134217728", "keys=[limits.document_bytes]")
	wantInText(t, s.stderr.String(), "key=limits.live_bytes to=")
	reloadable{running: s}.want(reloadKey, "POST /v1/config/reload", 200, "!pending")
}

func TestTheLogNamesTheLimitOfSocketsThatApplies(t *testing.T) {
	t.Parallel()
	const wanted = 1 << 30
	possible := resources.RaiseFileLimit(slog.New(slog.DiscardHandler), wanted+10)
	s := serve(t, sprintf("http_connections: 10\nlimits: {connections: %d}\nstreams: {objects: memory}", wanted), nil)
	wantInText(t, s.stderr.String(), sprintf("limits.connections=%d http_connections=10", possible-10))
}
