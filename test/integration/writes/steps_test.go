package writes_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/write"
)

var openTicket = tidewire.Write{Steps: []tidewire.Step{
	{Name: "ticket", Entity: "ticket", Insert: object{"org_id": "$org", "title": "$title"}},
	{Entity: "item", Each: "$items", Insert: object{"ticket_id": "$step.ticket.id", "text": "$item.text"}},
}}

func texts(all ...string) []object {
	items := []object{}
	for _, text := range all {
		items = append(items, object{"text": text})
	}
	return items
}

func TestParentWithChildrenIsWrittenWholeAndOnce(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		open := w.declare(openTicket)
		input := object{"org": 1, "title": "new", "items": texts("x", "y", "z")}
		r := w.sendWithKey("ann", open, "key", input)
		const result = `{"ticket":{"id":5,"items":0,"locked":0,"org_id":1,"title":"new","votes":null}}`
		if string(r.Result) != result || len(r.Records) != 4 || r.Records[3].Row["text"] != "z" || r.Row != nil {
			t.Errorf("the response is %s %+v", r.Result, r)
		}
		if again := w.sendWithKey("ann", open, "key", input); !again.Repeated || string(again.Result) != result || len(again.Records) != 4 {
			t.Errorf("the response to a retry is %s %+v", again.Result, again)
		}

		w.wantVerdict("eve", open, input, "WRITE_FORBIDDEN at 0")
		input["items"] = texts("x", "y", "bad")
		for range 2 { // The second response is the kept one.
			r = w.sendWithKey("ann", open, "other", input)
			if r.verdict() != "MUTATION_REFUSED CHECK at 1.2" || !strings.HasPrefix(r.Detail, "steps[1], item 2: the database") {
				t.Errorf("a bad item gives %s: %s", r.verdict(), r.Detail)
			}
		}
		w.want("SELECT ticket_id, text FROM items WHERE id > 3 ORDER BY id", "5, 'x'; 5, 'y'; 5, 'z'")
		w.want("SELECT count(*) FROM tickets", "5")
	})
}

// A sequence is not rolled back, so it counts the attempts.
func TestFirstCallOfManyStepsWritesEachRowOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t, onPostgres, nil)
	w.exec(`CREATE SEQUENCE attempts START 1000; ALTER TABLE items ALTER id SET DEFAULT nextval('attempts')`)
	step := tidewire.Step{Entity: "item", Insert: object{"ticket_id": 1, "text": "a"}}
	w.wantVerdict("ann", w.declare(tidewire.Write{Steps: slices.Repeat([]tidewire.Step{step}, 12)}), object{}, "ok")
	w.want("SELECT min(id), max(id) FROM items WHERE id >= 1000", "1000, 1011")
}

func TestStepsReadHiddenColumnsWithoutShowingThem(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		found := w.declare(tidewire.Write{Steps: []tidewire.Step{
			{Name: "org", Entity: "org", Insert: object{"name": "$name"}},
			{Entity: "member", Insert: object{"org_id": "$step.org.id", "user_id": "$actor.id", "role": "owner"}},
			{Name: "tags", Entity: "tag", Each: "$mains", Insert: object{"name": "$step.org.secret", "main": "$item"}},
		}})
		r := w.wantVerdict("dan", found, object{"name": "new", "mains": []int{0}}, "ok")
		// The organization was not visible before its first member.
		if want := `{"org":null,"tags":[{"id":1,"main":0,"name":"hidden"}]}`; string(r.Result) != want {
			t.Errorf("the result is %s, want %s", r.Result, want)
		}
		w.want("SELECT * FROM members WHERE org_id = 3", "3, 'dan', 'owner'")
	})
}

func TestHiddenAndMissingRowsRejectStepsAlike(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		vote := w.declare(tidewire.Write{Steps: []tidewire.Step{
			{Entity: "tag", Insert: object{"name": "a"}},
			{Entity: "ticket", Key: object{"id": "$id"}, Increment: object{"votes": 1}},
		}})
		hidden := w.wantVerdict("bob", vote, object{"id": 3}, "RECORD_GONE at 1")
		missing := w.wantVerdict("bob", vote, object{"id": 9}, "RECORD_GONE at 1")
		if hidden.Detail != missing.Detail {
			t.Errorf("a hidden row gives %q, and a missing one %q", hidden.Detail, missing.Detail)
		}
		w.want("SELECT count(*) FROM tags", "0")
	})
}

// Each of these would pass if the steps were checked only together.
func TestStepsCannotPassAStateThatSingleWritesCouldNotReach(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		role := func(role string) tidewire.Step {
			return tidewire.Step{Entity: "member", Key: object{"org_id": 1, "user_id": "$actor.id"}, Update: object{"role": role}}
		}
		deleteTicket := func(id int) tidewire.Step {
			return tidewire.Step{Entity: "ticket", Key: object{"id": id}, Delete: true}
		}
		steps := func(steps ...tidewire.Step) string { return w.declare(tidewire.Write{Steps: steps}) }
		if w.kind == onPostgres || w.kind == onPolicies {
			w.wantVerdict("bob", steps(role("owner"), deleteTicket(2), role("member")), nil, "MUTATION_REFUSED RAISED at 0")
		}
		w.wantVerdict("ann", steps(deleteTicket(2), role("member"), deleteTicket(4)), nil, "WRITE_FORBIDDEN at 2")
		restore := tidewire.Step{Entity: "ticket", Insert: object{"id": 1, "org_id": 1}}
		w.wantVerdict("ann", steps(deleteTicket(1), restore), nil, "MUTATION_REFUSED FOREIGN_KEY at 0")
		w.wantVerdict("ann", steps(deleteTicket(2), deleteTicket(1)), nil, "MUTATION_REFUSED FOREIGN_KEY at 1")

		// The trigger of a later tag takes away the flag that made an earlier one forbidden.
		tags := steps(tidewire.Step{Entity: "tag", Each: "$names", Insert: object{"name": "$item", "main": 1}})
		w.wantVerdict("ann", tags, object{"names": []string{"a", "c", "a"}}, "WRITE_FORBIDDEN at 0.1")

		w.exec("UPDATE tickets SET items = 197 WHERE id = 2")
		items := steps(tidewire.Step{Entity: "item", Each: "$items", Insert: object{"ticket_id": 2, "text": "$item.text"}})
		w.wantVerdict("ann", items, object{"items": texts("a", "b", "c", "d")}, "WRITE_FORBIDDEN at 0.3")
	})
}

func TestBadInputOfStepsNamesThePlace(t *testing.T) {
	t.Parallel()
	w := newWorld(t, onSQLite, nil)
	open := w.declare(openTicket)
	for want, items := range map[string]any{
		"items must be a list":                         nil,
		"items has 1001 items, and at most 1000":       texts(slices.Repeat([]string{"a"}, 1001)...),
		"items[1] must be an object":                   []any{object{}, "a"},
		`items[0] has no parameter "txt": want text`:   []object{{"txt": "a"}},
		"steps[1], item 1: the input of " + open + ":": []object{{"text": "a"}, {"text": object{}}},
	} {
		if r := w.send("ann", open, object{"org": 1, "items": items}); r.Code != "INPUT_INVALID" || !strings.Contains(r.Detail, want) {
			t.Errorf("got %s: %s, want INPUT_INVALID: %s", r.Code, r.Detail, want)
		}
	}
	w.want("SELECT count(*) FROM tickets", "4")
}

func TestStepsThatLockInOppositeOrdersBothFinish(t *testing.T) {
	t.Parallel()
	w := newWorld(t, onPostgres, nil)
	// Each transaction waits after its first row until the other has locked the second.
	w.exec(`CREATE SEQUENCE arrivals; CREATE FUNCTION meet() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			PERFORM nextval('arrivals');
			FOR i IN 1..3000 LOOP EXIT WHEN (SELECT last_value FROM arrivals) >= 2; PERFORM pg_sleep(0.01); END LOOP;
			RETURN NULL; END $$;
		CREATE TRIGGER meet AFTER UPDATE ON tickets FOR EACH ROW EXECUTE FUNCTION meet()`)
	vote := w.declare(steps(
		tidewire.Step{Entity: "ticket", Key: object{"id": "$first"}, Increment: object{"votes": 1}},
		tidewire.Step{Entity: "ticket", Key: object{"id": "$second"}, Increment: object{"votes": 1}},
	))
	var both sync.WaitGroup
	both.Go(func() { w.wantVerdict("ann", vote, object{"first": 1, "second": 2}, "ok") })
	both.Go(func() { w.wantVerdict("bob", vote, object{"first": 2, "second": 1}, "ok") })
	both.Wait()
	w.want("SELECT votes FROM tickets WHERE id <= 2", "2; 2")
}

func TestStepsFollowAMigration(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		open := w.declare(openTicket)
		for i := range 2 {
			w.wantVerdict("ann", open, object{"org": 1, "items": texts("x", "y", "z")}, "ok")
			w.exec(fmt.Sprintf("ALTER TABLE items ADD COLUMN added%d INTEGER", i))
		}
		w.want("SELECT count(*) FROM items", "9")
	})
}

func TestEntityForWritesAloneMakesNoSQLQueryAmbiguous(t *testing.T) {
	t.Parallel()
	w := newWorld(t, onSQLite, nil)
	check(w.node.Entity(tidewire.Entity{Name: "founder", From: "members", Visible: "FALSE", Insert: "user_id = $actor.id"}))
	people := query.Definition{Name: "people", SQL: "SELECT DISTINCT user_id FROM members ORDER BY user_id", Key: []string{"user_id"}}
	check(w.node.Query(tidewire.Query{Definition: people, Guard: tidewire.Public}))
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { check(w.node.Run(t.Context())) })
	request := httptest.NewRequest(http.MethodGet, "/v1/queries/people?actor="+url.QueryEscape(`{"id":"eve"}`), nil)
	request.Header.Set("Authorization", "Bearer "+backendKey)
	var body string
	testenv.Eventually(t, "the query is served", func() bool {
		recorder := httptest.NewRecorder()
		w.node.ServeHTTP(recorder, request)
		body = recorder.Body.String()
		return recorder.Code != http.StatusServiceUnavailable
	})
	if !strings.Contains(body, `[{"user_id":"ann"},{"user_id":"eve"}]`) {
		t.Errorf("the query gives %s, want the rows of the entity member", body)
	}
}

func TestDeclarationsThatDoNotFitTheirTablesNameThePlace(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		first := tidewire.Step{Name: "first", Entity: "ticket", Key: object{"id": "$id"}, Delete: true}
		for want, s := range map[string]tidewire.Step{
			`has no column "txt"`:                  {Insert: object{"txt": "$text"}},
			`$step.first.nope: table`:              {Insert: object{"text": "$step.first.nope"}},
			"has deleted the row, so only its key": {Insert: object{"text": "$step.first.title"}},
			"but the primary key of":               {Key: object{"text": "$text"}, Delete: true},
			"cannot be incremented":                {Key: object{"id": 1}, Increment: object{"text": 1}},
			"write increment: {ticket_id: 1}":      {Key: object{"id": 1}, Update: object{"ticket_id": "ticket_id + 1"}},
			"for other expressions, use sql":       {Key: object{"id": 1}, Update: object{"ticket_id": "ticket_id * 2"}},
			"does not set id of the primary key":   {Upsert: object{"text": "$text"}},
			"which is new each time":               {Key: object{"id": "$now"}, Delete: true},
			"on is no unique key":                  {Upsert: object{"text": "$text"}, On: []string{"text"}},
		} {
			s.Entity = "item"
			plain := func(name string) (tidewire.Entity, bool) {
				return tidewire.Entity{Name: name, From: name + "s", Writable: []string{"text"}}, true
			}
			err := must(write.NewSteps("m", tidewire.Write{Steps: []tidewire.Step{first, s}}, plain, w.db)).Prepare(t.Context())
			if !errors.Is(err, query.ErrDefinition) || !strings.Contains(err.Error(), `mutation "m": steps[1]: `) || !strings.Contains(err.Error(), want) {
				t.Errorf("Prepare = %v, want %q", err, want)
			}
		}
	})
}
