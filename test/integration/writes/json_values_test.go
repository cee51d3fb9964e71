package writes_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/write"
)

func (w *world) serveAudit(writable ...string) {
	w.exec("CREATE TABLE audits (id varchar(36) NOT NULL PRIMARY KEY, data json)")
	check(w.node.Entity(tidewire.Entity{
		Name: "audit", From: "audits", Visible: "TRUE", Write: "TRUE", Writable: writable,
	}))
}

// audits returns the stored values, with their members in order.
func (w *world) audits() string {
	var all []any
	for _, text := range w.rows("SELECT data FROM audits ORDER BY id") {
		var data any
		check(json.Unmarshal([]byte(strings.Trim(text, "'")), &data))
		all = append(all, data)
	}
	return string(must(json.Marshal(all)))
}

// A rename adds an audit row with the old and the new title.
func TestParametersAreLeavesOfAJSONValue(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.serveAudit("data")
		w.exec("UPDATE tickets SET title = 'first' WHERE id = 1")
		key := object{"id": "$id"}
		rename := w.declare(tidewire.Write{Steps: []tidewire.Step{
			{Name: "old", Entity: "ticket", Key: key, Update: object{"votes": 1}},
			{Entity: "ticket", Key: key, Update: object{"title": "$title"}},
			{Entity: "audit", Insert: object{"id": "$new.uuid", "data": object{
				"from": "$step.old.title", "to": "$title", "by": []any{"$actor.id", 1, "$5", "$$title"},
			}}},
		}})
		w.wantVerdict("ann", rename, object{"id": 1}, "INPUT_INVALID at 2")
		w.wantVerdict("ann", rename, object{"id": 1, "title": `", "to": "$id`}, "ok")
		const want = `[{"by":["ann",1,"$5","$title"],"from":"first","to":"\", \"to\": \"$id"}]`
		if got := w.audits(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestLeavesOfAListTakeItemsTimesAndNewIDs(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.serveAudit("data")
		values := object{"id": "$item.id", "data": []any{"$item.what", "$now.s", "$new.uuid"}}
		add := w.declare(tidewire.Write{
			Steps: []tidewire.Step{{Entity: "audit", Each: "$all", Insert: values}},
		})
		all := []object{{"id": "a", "what": object{"n": 1}}, {"id": "b", "what": nil}}
		w.wantVerdict("ann", add, object{"all": all}, "ok")
		want := regexp.MustCompile(`^\[\[\{"n":1\},\d{10},"(\S{36})"\],\[null,\d{10},"(\S{36})"\]\]$`)
		if got := want.FindStringSubmatch(w.audits()); got == nil || got[1] == got[2] {
			t.Errorf("got %s, want %s with two different ids", w.audits(), want)
		}
	})
}

func TestOptionalLeafIsNull(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.serveAudit("data")
		values := object{"id": "$id", "data": object{"note": "$note"}}
		add := w.declareWhole(tidewire.Mutation{
			Write: &tidewire.Write{Entity: "audit", Insert: values},
			Input: []tidewire.Input{{Name: "note", Type: "text", Optional: true}},
		})
		w.wantVerdict("ann", add, object{"id": "a", "note": 1}, "INPUT_INVALID")
		w.wantVerdict("ann", add, object{"id": "a"}, "ok")
		if got, want := w.audits(), `[{"note":null}]`; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestColumnWithAnInputAsALeafMustBeWritable(t *testing.T) {
	t.Parallel()
	w := newWorld(t, worldKinds[0], nil)
	w.serveAudit()
	audit := tidewire.Entity{Name: "audit", From: "audits"}
	for leaf, want := range map[string]string{
		"$actor.id":    "<nil>",
		"$title":       "column data is not writable",
		"$step.old.id": "is not a parameter",
	} {
		def := tidewire.Write{Entity: "audit", Update: object{"data": object{"to": []any{leaf}}}}
		err := must(write.New("note", def, audit, w.db)).Prepare(t.Context())
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", leaf, err, want)
		}
	}
}
