package writes_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// twinWrites has each kind of write, with the inputs that it takes. New rows get keys and names
// that no hidden row has, since a unique index tells of those by its nature.
var twinWrites = map[string]struct {
	inputs string
	def    tidewire.Write
}{
	"insert":    {"new", tidewire.Write{Entity: "card", Insert: object{"id": "$new"}}},
	"upsert":    {"new name", tidewire.Write{Entity: "card", Upsert: object{"id": "$new", "name": "$name"}, On: []string{"name"}}},
	"restock":   {"id n", tidewire.Write{Entity: "card", Update: object{"stock": "$n"}, Conflict: true}},
	"guess":     {"id name", tidewire.Write{Entity: "card", Update: object{"body": "$name"}, Conflict: true}},
	"decrement": {"id n", tidewire.Write{Entity: "card", Decrement: object{"stock": "$n"}}},
	"trash":     {"id", tidewire.Write{Entity: "card", Update: object{"trashed": 1}, MayHide: []string{"trashed"}}},
	"delete":    {"id", tidewire.Write{Entity: "card", Delete: true}},
	"where":     {"n", tidewire.Write{Entity: "card", Where: "stock > $n AND id IN WRITABLE card", Increment: object{"stock": 1}}},
	"subquery":  {"id", tidewire.Write{Entity: "card", Where: "stock IN (SELECT stock FROM VISIBLE card WHERE id = $id)", Update: object{"frozen": 0}}},
	"whereStep": {"ids", steps(tidewire.Step{Name: "all", Entity: "card", Where: "id IN $ids", Increment: object{"stock": 1}})},
	"list":      {"ids", steps(tidewire.Step{Name: "all", Entity: "card", Each: "$ids", Key: object{"id": "$item"}, Increment: object{"stock": 1}})},
	"sql":       {"n", tidewire.Write{SQL: []string{"UPDATE cards SET stock = 9 WHERE id = $n RETURNING id, stock, body"}}},
}

// serveTwin gives ann the cards 1 to 12. She can query neither their secret nor their body, which
// one query keeps from her by its guard, and one by its condition.
func (w *world) serveTwin(cards int, hidden string) {
	w.addCards(cards)
	w.exec("UPDATE cards SET frozen = 1 WHERE id = 12;" + hidden)
	for _, q := range []tidewire.Query{
		{Guard: tidewire.Public, Definition: query.Definition{Name: "shelf", Columns: []string{"name", "stock", "frozen"}}},
		{Guard: onlyIf(func(a tidewire.Access) bool { return a.Actor.ID == "bob" }), Definition: query.Definition{Name: "audit"}},
		{Guard: tidewire.Public, Definition: query.Definition{Name: "named", Visible: "name = $actor.id"}},
	} {
		q.Entity = "card"
		check(w.node.Query(q))
	}
	for name, write := range twinWrites {
		w.declareWhole(tidewire.Mutation{Name: name, Write: &write.def})
	}
}

func TestDatabasesThatDifferInHiddenDataRespondAlike(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		twin := newWorld(t, w.kind, nil)
		w.serveTwin(12, "UPDATE cards SET body = 'a', secret = 'a'")
		// The twin has more hidden rows than a where may match, and trashed namesakes.
		twin.serveTwin(1100, `UPDATE cards SET body = 'b', secret = 'b'; UPDATE cards SET trashed = 1, name = 'a' WHERE id IN (13, 14);
			UPDATE cards SET owner = 'bob', frozen = id % 2, stock = id % 11 WHERE id > 14`)
		g := generator{testenv.Rand(t)}
		names := slices.Sorted(maps.Keys(twinWrites))
		var all strings.Builder
		for i := range testenv.Size(3, 10) * len(names) {
			name := names[i%len(names)]
			input := object{"id": 1 + g.IntN(17), "ids": []int{1 + g.IntN(12), 1 + g.IntN(17)}, "n": 1 + g.IntN(12), "name": g.pick("a", "b"), "new": 2000 + i}
			maps.DeleteFunc(input, func(param string, _ any) bool {
				return !slices.Contains(strings.Fields(twinWrites[name].inputs), param)
			})
			request := object{"input": input}
			if twinWrites[name].def.Conflict {
				request["before"] = object{"stock": g.pick(10, 11), "body": g.pick("a", "b", "c")}
			}
			body := string(must(json.Marshal(request)))
			ask := func(w *world) string {
				return serverTime.ReplaceAllString(w.post("ann", name, fmt.Sprint(i), body), "")
			}
			for range 2 { // The second is a replay.
				one, other := ask(w), ask(twin)
				if one != other {
					t.Fatalf("%s %s gives\n%s\nand in the twin\n%s", name, body, one, other)
				}
				all.WriteString(one)
			}
		}
		for _, part := range []string{"CONFLICT", "RECORD_GONE", `"count"`, `"repeated":true`, `"stock"`} {
			if !strings.Contains(all.String(), part) {
				t.Errorf("no response has %s", part)
			}
		}
	})
}
