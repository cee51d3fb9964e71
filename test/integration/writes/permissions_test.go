package writes_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/live"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

func (w *world) declareRequiring(condition string, def tidewire.Write) string {
	name := fmt.Sprint(condition, def.SQL, def.Entity)
	name = strings.NewReplacer(" ", "_", "/", "_", "?", "_").Replace(name)[:min(len(name), 60)]
	check(w.node.Mutation(tidewire.Mutation{Name: name, Guard: tidewire.Public, Require: condition, Write: &def}))
	return name
}

func (w *world) can(user string, operation tidewire.Operation, entity string, id any) bool {
	return must(w.node.Can(context.Background(), tidewire.Actor{ID: user}, operation, entity, id))
}

// The oracle is a real write: an update to the stored value, and a delete that a later step undoes.
func TestCanAndWritableAgreeWithRealWrites(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.exec("UPDATE tickets SET votes = 100 WHERE id = 2; DELETE FROM items")
		nothing := tidewire.Write{SQL: []string{"DELETE FROM tags WHERE id < 0"}}
		writable := w.declareRequiring("$id IN WRITABLE ticket", nothing)
		visible := w.declareRequiring("$id IN VISIBLE ticket", nothing)
		update := w.declare(tidewire.Write{Entity: "ticket", Update: object{"title": ""}})
		remove := w.declare(tidewire.Write{Steps: []tidewire.Step{
			{Entity: "ticket", Key: object{"id": "$id"}, Delete: true},
			{Entity: "tag", Key: object{"id": -1}, Delete: true},
		}})
		answers := map[string]int{}
		for _, user := range []string{"ann", "bob", "eve", ""} {
			for id := 1; id <= 5; id++ {
				in := object{"id": id}
				updated := w.send(user, update, in).verdict()
				for way, pair := range map[string][2]bool{
					"can read":   {w.can(user, "read", "ticket", id), updated != "RECORD_GONE"},
					"VISIBLE":    {w.send(user, visible, in).verdict() == "ok", updated != "RECORD_GONE"},
					"can update": {w.can(user, "update", "ticket", id), updated == "ok"},
					"WRITABLE":   {w.send(user, writable, in).verdict() == "ok", updated == "ok"},
					"can delete": {w.can(user, "delete", "ticket", id), w.send(user, remove, in).verdict() == "RECORD_GONE at 1"},
				} {
					if pair[0] != pair[1] {
						t.Errorf("%s of ticket %d for %q = %t, want %t", way, id, user, pair[0], pair[1])
					}
					if pair[0] {
						answers[way]++
					}
				}
			}
		}
		if got, want := fmt.Sprint(answers), "map[VISIBLE:8 WRITABLE:4 can delete:4 can read:8 can update:4]"; got != want {
			t.Errorf("the numbers of allowed cases are %s, want %s", got, want)
		}
		w.want("SELECT count(*) FROM tickets", "4")
		if !w.can("ann", "update", "member", []any{1, "bob"}) || w.can("bob", "update", "member", []any{1, "ann"}) {
			t.Error("only an owner may update the membership of another user")
		}
	})
}

func TestRequireRejectsBeforeAnyStatementAndIsDecidedOnce(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		merge := w.declareRequiring("$from IN WRITABLE ticket AND $into IN WRITABLE ticket", tidewire.Write{
			SQL: []string{"UPDATE items SET ticket_id = $into WHERE ticket_id = $from"},
		})
		w.wantVerdict("bob", merge, object{"from": 3, "into": 1}, "WRITE_FORBIDDEN")
		w.wantVerdict("bob", merge, object{"from": 1, "into": 4}, "WRITE_FORBIDDEN")
		w.wantVerdict("bob", merge, object{"from": 1, "into": nil}, "WRITE_FORBIDDEN")
		w.wantVerdict("bob", merge, object{"from": 1, "into": "x"}, "INPUT_INVALID")
		w.wantVerdict("bob", merge, object{"from": 1, "into": 2, "INTO": 3}, "INPUT_INVALID")
		w.want("SELECT ticket_id FROM items ORDER BY id", "1; 3; 1")

		first := w.sendWithKey("bob", merge, "key", object{"from": 1, "into": 2})
		w.exec("UPDATE tickets SET locked = 1 WHERE id = 1")
		if again := w.sendWithKey("bob", merge, "key", object{"from": 1, "into": 2}); first.verdict() != "ok" || !again.Repeated || again.verdict() != "ok" {
			t.Errorf("a write = %+v, and its repetition after the right has ended = %+v", first, again)
		}
		w.want("SELECT ticket_id FROM items ORDER BY id", "2; 3; 2")

		// Only the condition reads the input.
		for _, def := range []tidewire.Write{
			{Entity: "tag", Insert: object{"name": "$name"}},
			{Steps: []tidewire.Step{{Entity: "tag", Insert: object{"name": "$name"}}}},
			{SQL: []string{"INSERT INTO tags (name) VALUES ($name)"}},
		} {
			tag := w.declareRequiring("$t IN WRITABLE ticket", def)
			w.wantVerdict("bob", tag, object{"t": 2, "name": "a"}, "ok")
			w.wantVerdict("bob", tag, object{"t": 3, "name": "b"}, "WRITE_FORBIDDEN")
			w.wantVerdict("bob", tag, object{"name": "b"}, "WRITE_FORBIDDEN")
			w.wantVerdict("bob", tag, object{"t": 2, "name": "b", "other": 1}, "INPUT_INVALID")
		}
		w.want("SELECT name FROM tags", "'a'; 'a'; 'a'")
	})
}

// backendCall stands for a mutation that a backend performs.
type backendCall struct{ calls *int }

func (b backendCall) Do(context.Context, *mutation.Call, time.Duration) (mutation.Answer, error) {
	*b.calls++
	return mutation.Answer{Result: []byte("null")}, nil
}

func TestRequireGuardsFunctionsAndCalls(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		calls := 0
		store := must(w.db.(interface {
			Writes(context.Context) (mutation.Store, error)
		}).Writes(t.Context()))
		count := func(context.Context, mutation.Tx, *mutation.Call) (any, []mutation.Record, error) {
			calls++
			return nil, nil, nil
		}
		for name, run := range map[string]mutation.Runner{"call": backendCall{&calls}, "function": mutation.Mutation{Store: store, Run: count}} {
			const condition = "$id IN WRITABLE ticket AND EXISTS (SELECT 1 FROM VISIBLE member WHERE user_id = $to)"
			check(w.node.Mutation(tidewire.Mutation{Name: name, Guard: tidewire.Public, Require: condition, Run: run}))
			w.wantVerdict("bob", name, object{"id": 1, "to": "ann", "more": true}, "ok")
			w.wantVerdict("bob", name, object{"id": 1, "to": "eve"}, "WRITE_FORBIDDEN")
			w.wantVerdict("bob", name, object{"id": 4, "to": "ann"}, "WRITE_FORBIDDEN")
		}
		if calls != 2 {
			t.Errorf("%d calls, want 2", calls)
		}
	})
}

func TestCanOverHTTPAsksThePolicyAndRejectsBadQuestions(t *testing.T) {
	t.Parallel()
	w := newWorld(t, onSQLite, nil)
	check(w.node.Entity(tidewire.Entity{Name: "open", From: "tickets", Write: "TRUE", Policy: func(_ json.RawMessage, r live.PolicyRow) (bool, error) {
		locked, _ := r.Value("locked")
		return locked.Int() == 0, nil
	}}))
	const bob = `"actor": {"id": "bob"}, `
	for _, c := range []struct{ key, entity, body, want string }{
		{backendKey, "open", bob + `"operation": "update", "id": 1`, `{"allowed":true}`},
		{backendKey, "open", bob + `"operation": "read", "id": 4`, `{"allowed":false}`},
		{backendKey, "open", bob + `"operation": "write", "id": 1`, "want read, update or delete"},
		{backendKey, "open", bob + `"operation": "read"`, "id is missing"},
		{backendKey, "open", bob + `"operation": "read", "id": "x"`, "INPUT_INVALID"},
		{backendKey, "member", bob + `"operation": "read", "id": 1`, "an array of 2 values"},
		{backendKey, "nothing", bob + `"operation": "read", "id": 1`, "there is no entity"},
		{backendKey, "open", `"operation": "read", "id": 1`, "actor is missing"},
		{"a client's token", "open", bob + `"operation": "read", "id": 1`, "API_KEY_REQUIRED"},
	} {
		request := httptest.NewRequest(http.MethodPost, "/v1/entities/"+c.entity+"/can", strings.NewReader("{"+c.body+"}"))
		request.Header.Set("Authorization", "Bearer "+c.key)
		recorder := httptest.NewRecorder()
		w.node.ServeHTTP(recorder, request)
		if got := recorder.Body.String(); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s gives %s, want %s", c.entity, c.body, got, c.want)
		}
	}
	err := w.node.Mutation(tidewire.Mutation{Name: "m", Require: "$id IN WRITABLE", Run: backendCall{}})
	if invalid, ok := errors.AsType[*wire.Error](err); !ok || !strings.Contains(invalid.Message, `mutation "m": query: require at 16`) {
		t.Errorf("declaring an incomplete condition = %v", err)
	}
}
