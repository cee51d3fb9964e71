package rowguards_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/coder/websocket"
	"github.com/jackc/pgx/v5/pgconn"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// PostgreSQL creates no slot while a transaction that has written is open. One node loses its slot
// then, and another starts, as in a rollout.
func TestRowGuardsDecideByReadsWhileASlotIsBlocked(t *testing.T) {
	t.Parallel()
	testenv.Slow(t)
	url := testenv.NewServer(t).URL
	db := withSchema(app.PostgresAt(t, url))
	db.Exec(`CREATE TABLE edits (id bigserial PRIMARY KEY, page integer NOT NULL REFERENCES projects, data bytea NOT NULL);
		INSERT INTO members VALUES (7, 'cy', 'viewer')`)
	old := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{}, declareEverything(t))
	old.mustRequest("PUT", streamPath, "")
	oldAnn, oldBob := old.join("ann"), old.join("bob")

	migration := must(pgconn.Connect(t.Context(), url))
	defer func() { _ = migration.Close(context.Background()) }()
	must(migration.Exec(t.Context(), "BEGIN; CREATE TABLE j (a int)").ReadAll())
	db.Exec("SELECT pg_terminate_backend(pid) FROM pg_stat_replication")
	fresh := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{}, declareEverything(t))
	fresh.mustRequest("PUT", streamPath, "")
	tell := func(text string) {
		old.tell(text)
		fresh.tell(text)
	}

	ann, bob := fresh.join("ann"), fresh.join("bob")
	eve := fresh.connect("eve")
	eve.ask("project.7", withStandby)
	eve.want("refused", forbidden)
	tell("public")
	for _, u := range []*user{oldAnn, oldBob, ann, bob} {
		u.wantTold("public")
	}
	// The first poll loads a document again, and later ones read only its new rows.
	for i := range uint64(2) {
		ann.edit(2*i, fmt.Sprint("fresh", i))
		oldBob.wantEdit(fmt.Sprint("fresh", i))
		oldAnn.edit(2*i+1, fmt.Sprint("old", i))
		bob.wantEdit(fmt.Sprint("old", i))
	}

	db.Exec(removeBob)
	tell("secret")
	ann.edit(10, "secret")
	oldAnn.wantEdit("secret")
	for _, u := range []*user{oldAnn, ann} {
		u.wantTold("secret")
	}
	oldBob.wantRemoved()
	bob.wantRemoved()

	// These changes have no message behind them.
	cy := fresh.connect("cy")
	cy.subscribe("prices.7", "")
	db.Exec(`UPDATE members SET user_id = 'eve' WHERE user_id = 'cy'`)
	cy.want("unsubscribed", forbidden)
	eve.want("granted", "")
	if slots := db.Column("SELECT count(*) FROM pg_replication_slots WHERE confirmed_flush_lsn IS NOT NULL"); slots[0] != "0" {
		t.Fatalf("%s slots were working during the transaction", slots[0])
	}

	must(migration.Exec(t.Context(), "ROLLBACK").ReadAll())
	for _, n := range []*node{old, fresh} {
		testenv.Eventually(t, "the feed", func() bool { return n.metric("tidewire_live_stale") == 0 })
	}
	tell("afterwards")
	oldAnn.edit(11, "afterwards")
	ann.wantEdit("afterwards")
	for _, u := range []*user{oldAnn, ann} {
		u.wantTold("afterwards")
	}
}

func TestDocumentsArePolledOnSQLite(t *testing.T) {
	testenv.Slow(t)
	db, n := startWithTeams(t, tidewire.Options{})
	ann, bob := n.join("ann"), n.join("bob")
	defer n.feed.stall()()
	db.Exec(`UPDATE projects SET name = 'stalls the feed'`)
	for i := range uint64(3) {
		ann.edit(i, fmt.Sprint("edit", i))
		bob.wantEdit(fmt.Sprint("edit", i))
	}
	db.Exec(`DELETE FROM edits`)
	if _, err := bob.readEdits("nothing"); websocket.CloseStatus(err) != 4205 {
		t.Errorf("after the table has lost its edits: %v, want a close with 4205", err)
	}
}

func (n *node) metric(name string) float64 {
	n.t.Helper()
	for _, family := range must(n.Metrics().Gather()) {
		if family.GetName() == name {
			m := family.GetMetric()[0]
			return m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	n.t.Fatalf("there is no metric %s", name)
	return 0
}

func TestABrokenRowGuardCountsAsAGuardFailure(t *testing.T) {
	t.Parallel()
	db := openPostgres(t)
	n := start(t, db, tidewire.Options{})
	ann := n.connect("ann")
	ann.subscribe("project.7", "")
	db.Exec(`ALTER TABLE members RENAME user_id TO person`)
	bob := n.connect("bob")
	bob.ask("project.7", "")
	bob.want("refused", "GUARD_FAILED")
	if n.metric("tidewire_guard_failures_total") == 0 {
		t.Error("tidewire_guard_failures_total is 0")
	}
}
