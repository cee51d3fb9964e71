package postgres

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// cardsSchema has card 1 of ann, card 2 of bob, and card 3 of ann, which is locked. A rollback does
// not undo nextval, so the sequence counts every call of a trigger.
const cardsSchema = `CREATE TABLE cards (id int PRIMARY KEY, project int, owner text, locked boolean, title text CHECK (title <> 'bad'));
	INSERT INTO cards VALUES (1, 1, 'ann', false, ''), (2, 2, 'bob', false, ''), (3, 1, 'ann', true, '');
	CREATE TABLE members (project int, person text, PRIMARY KEY (project, person));
	INSERT INTO members VALUES (1, 'ann'), (2, 'bob');
	CREATE SEQUENCE calls;
	CREATE FUNCTION count_call() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM nextval('calls'); RETURN NEW; END $$;`

const (
	ownerRule      = "owner = $actor.id"
	membershipRule = "project IN (SELECT project FROM members WHERE person = $actor.id)"

	rowTrigger       = "CREATE TRIGGER counted BEFORE UPDATE ON cards FOR EACH ROW EXECUTE FUNCTION count_call()"
	statementTrigger = "CREATE TRIGGER counted BEFORE UPDATE ON cards FOR EACH STATEMENT EXECUTE FUNCTION count_call()"
)

// cards has a declared update of a card's title, on one connection.
type cards struct {
	t        *testing.T
	store    writes
	mutation mutation.Mutation
	lastKey  int
}

// newCards returns after one update, which has compiled the plan and prepared the connection.
func newCards(t *testing.T, url, replicationURL, visible, moreSchema string) *cards {
	d, err := Open(t.Context(), Options{URL: url, ReplicationURL: replicationURL, Writes: 1, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Close)
	store, err := d.Writes(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	c := &cards{t: t, store: store.(writes)}
	c.sql(cardsSchema + moreSchema)
	w, err := write.New("rename", write.Definition{Entity: "card", Update: map[string]any{"title": "$title"}},
		live.Entity{Name: "card", From: "cards", Visible: visible, Write: "NOT locked", Writable: []string{"title"}}, d)
	if err != nil {
		t.Fatal(err)
	}
	c.mutation = mutation.Mutation{Store: c.store.Batched(), Run: w.Run, Prepare: w.Prepare}
	c.want(1, "first", "")
	return c
}

func directCards(t *testing.T, visible, moreSchema string) *cards {
	url := testenv.Postgres(t)
	return newCards(t, url, url, visible, moreSchema)
}

// sql runs a script, and returns the first cell of its result.
func (c *cards) sql(script string) string {
	c.t.Helper()
	rows, err := c.store.d.script(c.t.Context(), script)
	if err != nil {
		c.t.Fatal(err)
	}
	if len(rows) == 0 {
		return ""
	}
	return rows[0][0]
}

func (c *cards) calls() string {
	return c.sql("SELECT CASE WHEN is_called THEN last_value ELSE 0 END FROM calls")
}

// rename is a write of ann.
func (c *cards) rename(key, id int, title string) (mutation.Answer, error) {
	return c.mutation.Do(c.t.Context(), &mutation.Call{
		Name: "rename", Key: fmt.Sprint(key), Actor: mutation.Actor{ID: "ann"}, Input: fmt.Appendf(nil, `{"id":%d,"title":%q}`, id, title),
	}, time.Hour)
}

// want renames a card with a new key, and expects a rejection with the code, or none.
func (c *cards) want(id int, title string, code wire.Code) mutation.Answer {
	c.t.Helper()
	c.lastKey++
	answer, err := c.rename(c.lastKey, id, title)
	if got := codeOfRefusal(err); got != code {
		c.t.Errorf("renaming card %d to %q: %v, want the code %q", id, title, err, code)
	}
	return answer
}

func codeOfRefusal(err error) wire.Code {
	if refusal, ok := errors.AsType[*mutation.Refusal](err); ok {
		return refusal.Code
	}
	if err != nil {
		return "no refusal"
	}
	return ""
}

// traffic returns the round trips and statements of f, and the trace of its messages.
func (c *cards) traffic(f func()) (trips, statements int, messages string) {
	conn, err := c.store.acquire(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	var trace strings.Builder
	conn.PgConn().Frontend().Trace(&trace, pgproto3.TracerOptions{SuppressTimestamps: true})
	conn.Release()
	f()
	count := func(message string) int { return strings.Count(trace.String(), message) }
	return count("\tReadyForQuery") + count("\tFlush") - count("-- ping"), count("\tCommandComplete"), trace.String()
}

func TestDeclaredUpdateTakesTwoRoundTrips(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name, visible, schema string
		pooled                bool
		statements            int
	}{
		{name: "owner", visible: ownerRule, statements: 10},
		{name: "membership and a trigger", visible: membershipRule, schema: rowTrigger, statements: 11},
		{name: "membership through a pooler", visible: membershipRule, pooled: true, statements: 16},
	} {
		t.Run(test.name, func(t *testing.T) {
			server := testenv.Postgres(t)
			url := server
			if test.pooled {
				url = testenv.PgBouncer(t, server, "transaction")
			}
			c := newCards(t, url, server, test.visible, test.schema)
			var answer mutation.Answer
			trips, statements, messages := c.traffic(func() { answer = c.want(1, "second", "") })
			if trips != 2 || statements != test.statements {
				t.Fatalf("%d round trips and %d statements, want 2 and %d:\n%s", trips, statements, test.statements, messages)
			}
			if got, want := string(answer.Records[0].Row), `{"id":1,"locked":false,"owner":"ann","project":1,"title":"second"}`; got != want {
				t.Errorf("row = %s, want %s", got, want)
			}
		})
	}
}

func TestRepeatedOrForbiddenUpdateFiresNoTrigger(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ visible, trigger string }{
		"owner, for each row":            {ownerRule, rowTrigger},
		"membership, for each row":       {membershipRule, rowTrigger},
		"membership, for each statement": {membershipRule, statementTrigger},
		"membership, no trigger":         {membershipRule, ""},
	} {
		t.Run(name, func(t *testing.T) {
			c := directCards(t, test.visible, test.trigger)
			c.want(1, "second", "")
			repeatedKey := c.lastKey
			c.want(1, "third", "")
			calls := c.calls()

			answer, err := c.rename(repeatedKey, 1, "second")
			if err != nil || !answer.Repeated || len(answer.Records) != 1 || string(answer.Records[0].ID) != "1" {
				t.Errorf("the repetition returned %+v, %v", answer, err)
			}
			if _, err := c.rename(repeatedKey, 1, "another"); codeOfRefusal(err) != wire.CodeKeyReused {
				t.Errorf("a reused key returned %v", err)
			}
			for _, title := range []string{"fine", "bad"} {
				c.want(2, title, wire.CodeRecordGone)
				c.want(9, title, wire.CodeRecordGone)
				c.want(3, title, wire.CodeWriteForbidden)
			}
			if got := c.calls(); got != calls {
				t.Errorf("the trigger was called %s times, want %s", got, calls)
			}
			c.want(1, "bad", wire.CodeMutationRefused)
			if got := c.sql("SELECT string_agg(title, ',' ORDER BY id) FROM cards"); got != "third,," {
				t.Errorf("titles = %q, want only the first to be third", got)
			}
		})
	}
}

func TestForbiddenUpdateFiresNoTriggerThatWasJustCreated(t *testing.T) {
	t.Parallel()
	c := directCards(t, ownerRule, "")
	c.want(1, "second", "")
	c.sql(statementTrigger)
	c.want(2, "hidden", wire.CodeRecordGone)
	if got := c.calls(); got != "0" {
		t.Errorf("the trigger was called %s times, want 0", got)
	}
}

func TestConditionalUpdateChecksWhatTriggersStore(t *testing.T) {
	t.Parallel()
	// The title says what the triggers do. The rule lets a person see the cards of all projects in
	// which they own one, so a card that moves would authorize itself.
	c := directCards(t, "project IN (SELECT c.project FROM cards c WHERE c.owner = $actor.id)", `
		CREATE TABLE audit (title text);
		CREATE FUNCTION before_update() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			INSERT INTO audit VALUES (NEW.title);
			IF NEW.title = 'move' THEN NEW.project = 2; END IF;
			IF NEW.title = 'lock' THEN NEW.locked = true; END IF;
			IF NEW.title = 'grow' THEN NEW.title = repeat('x', 300000); END IF;
			IF NEW.title = OLD.title THEN RETURN NULL; END IF;
			RETURN NEW; END $$;
		CREATE TRIGGER before_update BEFORE UPDATE ON cards FOR EACH ROW EXECUTE FUNCTION before_update()`)
	c.want(1, "move", wire.CodeWriteForbidden)
	c.want(1, "lock", wire.CodeWriteForbidden)
	c.want(1, "grow", wire.CodeInputInvalid)
	c.want(1, "first", "") // the trigger skips it
	if got := c.sql("SELECT string_agg(title, ',') FROM audit"); got != "first,first" {
		t.Errorf("audit = %q, want one entry for each of the two accepted writes", got)
	}
}

func TestUpdateThatWaitsForARevocationFiresNoTrigger(t *testing.T) {
	t.Parallel()
	c := directCards(t, membershipRule, rowTrigger)
	calls := c.calls()
	admin, err := pgx.Connect(t.Context(), c.store.d.opts.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close(t.Context())
	if _, err := admin.Exec(t.Context(), "BEGIN; SELECT FROM cards FOR UPDATE; DELETE FROM members"); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() {
		_, err := c.rename(99, 1, "late")
		done <- err
	}()
	waiters := fmt.Sprintf("SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND %d = ANY (pg_blocking_pids(pid))", admin.PgConn().PID())
	for c.sql(waiters) == "0" && len(done) == 0 {
		time.Sleep(time.Millisecond)
	}
	if _, err := admin.Exec(t.Context(), "COMMIT"); err != nil {
		t.Fatal(err)
	}
	if err := <-done; codeOfRefusal(err) != wire.CodeWriteForbidden {
		t.Errorf("the update returned %v, want WRITE_FORBIDDEN", err)
	}
	if got := c.calls(); got != calls {
		t.Errorf("the trigger was called %s times, want %s", got, calls)
	}
}

func TestUpdateRestoresSettingsThatSQLHasChanged(t *testing.T) {
	t.Parallel()
	c := directCards(t, ownerRule, "ALTER TABLE cards ADD due date DEFAULT '2030-01-02'")
	err := c.store.Write(t.Context(), func(tx mutation.Tx) error {
		_, err := tx.(*writeTx).Exec(t.Context(), "SET DateStyle = German")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, title := range []string{"second", "third"} {
		answer := c.want(1, title, "")
		if len(answer.Records) != 1 || !strings.Contains(string(answer.Records[0].Row), `"due":"2030-01-02"`) {
			t.Errorf("records = %+v, want the date in ISO format", answer.Records)
		}
	}
}

func TestUpdateStoresItsKeyInATableThatWasJustCreated(t *testing.T) {
	t.Parallel()
	c := directCards(t, ownerRule, "")
	c.sql(createKeysSQL(publicKeys))
	c.want(1, "second", "")
	if got := c.sql("SELECT count(answer) FROM " + publicKeys); got != "1" {
		t.Errorf("the second table has %s answers, want 1", got)
	}
}
