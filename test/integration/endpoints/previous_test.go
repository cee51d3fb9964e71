package endpoints_test

import (
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// previousTicket is from a node of the previous release, which had backendKey.
const previousTicket = "GLnYRjzaPl-plt5kv4oSwakGhmD-f7BBPBBXGtmIAx8qguDqZB_aY9YIOeriIc2JkZZD2w74A47dwdsEvyIA"

// During a deployment, a backend may get all its tickets from an old node, while its pages connect
// to a new one. A signal at once would make each of them refetch every second.
func TestATicketOfThePreviousReleaseIsSignalledAfterAPause(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	p := openTracker(app.NewDatabase(t, app.SQLite), t, app.OpenOptions{}).connect()
	began := time.Now()
	p.await(p.subscribe(previousTicket, ""))
	if waited := time.Since(began); waited < 3*time.Second {
		t.Errorf("the signal came after %s, want at least 3s", waited)
	}
}
