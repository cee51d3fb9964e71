package cli

import (
	"testing"
)

func TestLoweredDefaultsAreLoggedAndNeedNoRestart(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, documentTables)
	s := serve(t, documentConfig("sqlite:"+path, "'page.{id}'"), env{"GOMEMLIMIT": "1GiB", "TIDEWIRE_LIMITS_DOCUMENT_BYTES": "1GiB"})
	wantInText(t, s.stderr.String(), "key=limits.total_result_bytes from=268435456 to=134217728", "keys=[limits.document_bytes]")
	wantInText(t, s.stderr.String(), "key=limits.live_bytes to=")
	reloadable{running: s}.want(reloadKey, "POST /v1/config/reload", 200, "!pending")
}
