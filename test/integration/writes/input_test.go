package writes_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/mutation"
)

// declareWhole declares a public mutation, and returns its name.
func (w *world) declareWhole(m tidewire.Mutation) string {
	if m.Name == "" {
		m.Name = rand.Text()
	}
	m.Guard = tidewire.Public
	check(w.node.Mutation(m))
	return m.Name
}

func TestInputIsValidatedAfterTheStoredAnswerAndBeforeRequire(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		add := tidewire.Mutation{
			Name: "add", Require: "$title <> '' AND $org IN VISIBLE org",
			Write: &tidewire.Write{Entity: "ticket", Insert: object{"org_id": "$org", "title": "$title"}},
			Input: []tidewire.Input{
				{Name: "title", Aliases: []string{"label"}, Length: tidewire.Bounds{Min: 1, Max: 20_000}},
				{Name: "org", Range: tidewire.Bounds{Max: 5}, Default: 1},
			},
		}
		w.declareWhole(add)
		r := w.wantVerdict("ann", "add", object{"title": "", "org": 9}, "INPUT_INVALID")
		if got := fmt.Sprint(r.Fields); got != "[{title length must have at least 1 character} {org range must be at most 5}]" {
			t.Errorf("fields = %s", got)
		}
		w.wantVerdict("stranger", "add", object{"label": "a"}, "WRITE_FORBIDDEN")
		long := object{"label": strings.Repeat("é", 20_000)}
		if r := w.sendWithKey("ann", "add", "first", long); r.verdict() != "ok" {
			t.Fatalf("a long text gives %s", r.Detail)
		}
		for _, changed := range [][]tidewire.Input{{{Name: "title", Max: 3}}, {add.Input[0], {Name: "org", Default: 2}}} {
			w.node = w.newNode(slog.New(slog.DiscardHandler))
			w.declareWhole(tidewire.Mutation{Name: "add", Write: add.Write, Input: changed})
			if r := w.sendWithKey("ann", "add", "first", long); !r.Repeated {
				t.Errorf("the retry after a deployment gives %s", r.Detail)
			}
		}
		w.want("SELECT org_id FROM tickets WHERE length(title) = 20000", "1")
	})
}

func TestUpsertAppliesADefaultOnlyWhenInserting(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		name := w.declareWhole(tidewire.Mutation{
			Write: &tidewire.Write{Steps: []tidewire.Step{{
				Entity: "marker", Each: "$all", On: markRead.On,
				Upsert: object{"ticket_id": "$item.ticket", "user_id": "$actor.id", "seen": "$item.seen", "note": "$note"},
			}}},
			Input: []tidewire.Input{{Name: "all", Optional: true}, {Name: "all.seen", Default: 7}, {Name: "note", Default: "new"}},
		})
		w.wantVerdict("ann", name, object{}, "ok")
		w.wantVerdict("ann", name, object{"note": "own", "all": []object{{"ticket": 11, "seen": 1}, {"ticket": 12, "seen": 2}}}, "ok")
		w.wantVerdict("ann", name, object{"all": []object{{"ticket": 11}, {"ticket": 12, "seen": 7}, {"ticket": 13}}}, "ok")
		w.want("SELECT seen, note FROM markers WHERE ticket_id > 10 ORDER BY ticket_id", "1, 'own'; 7, 'own'; 7, 'new'")
	})
}

func TestStatementsAndConditionsGetDeclaredInputs(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		name := w.declareWhole(tidewire.Mutation{
			Require: "$low < $high",
			Write:   &tidewire.Write{SQL: []string{"UPDATE markers SET note = $note, seen = $low WHERE id = 1"}},
			Input:   []tidewire.Input{{Name: "note", Optional: true}, {Name: "low", Type: "int"}, {Name: "high", Type: "int", Default: 10}},
		})
		w.wantVerdict("ann", name, object{"low": "9"}, "ok")
		w.wantVerdict("ann", name, object{"low": 10, "high": 9}, "WRITE_FORBIDDEN")
		w.want("SELECT seen, note FROM markers WHERE id = 1", "9, NULL")
	})
}

func TestDeclaredInputsBoundAmountsAndWhere(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		take := func(in tidewire.Input) string {
			in.Name = "all.n"
			step := tidewire.Step{Entity: "marker", Each: "$all", Key: object{"id": 1}, Decrement: object{"seen": "$item.n"}}
			return w.declareWhole(tidewire.Mutation{Write: &tidewire.Write{Steps: []tidewire.Step{step}}, Input: []tidewire.Input{in}})
		}
		omitted, negative := object{"all": []object{{}}}, object{"all": []object{{"n": -5}}}
		w.wantVerdict("ann", take(tidewire.Input{}), omitted, "INPUT_INVALID")
		w.wantVerdict("ann", take(tidewire.Input{Optional: true}), omitted, "ok")
		w.wantVerdict("ann", take(tidewire.Input{Default: 2}), omitted, "ok")
		w.wantVerdict("ann", take(tidewire.Input{Range: tidewire.Bounds{Max: 9}}), negative, "INPUT_INVALID at 0.0")
		w.wantVerdict("ann", take(tidewire.Input{Range: tidewire.Bounds{Min: -5}}), negative, "ok")

		many := w.declareWhole(tidewire.Mutation{
			Write: &tidewire.Write{Entity: "marker", Where: "id IN $ids", Update: object{"note": "a"}},
			Input: []tidewire.Input{{Name: "ids", List: true, Max: 100}},
		})
		w.wantVerdict("ann", many, object{"ids": slices.Repeat([]int{1}, 100)}, "ok")
		w.want("SELECT seen, note FROM markers WHERE id = 1", "4, 'a'")
	})
}

// echo is a runner without a transaction, as that of a call is.
type echo struct{}

func (echo) Do(_ context.Context, c *mutation.Call, _ time.Duration) (mutation.Answer, error) {
	return mutation.Answer{Result: c.Input}, nil
}

func TestACallGetsValidInputAndHasNoWebhook(t *testing.T) {
	t.Parallel()
	w := newWorld(t, onSQLite, nil)
	name := w.declareWhole(tidewire.Mutation{Run: echo{}, Input: []tidewire.Input{{Name: "n", Type: "int", Aliases: []string{"m"}}}})
	w.wantVerdict("ann", name, object{"n": 1.5}, "INPUT_INVALID")
	if got := w.send("ann", name, object{"m": "5", "other": true}).Result; string(got) != `{"n":5,"other":true}` {
		t.Errorf("the backend gets %s", got)
	}
	for want, err := range map[string]error{
		"needs a transaction": w.node.Mutation(tidewire.Mutation{Name: "m", Run: echo{}, Webhooks: committed}),
		"want committed":      w.node.Mutation(tidewire.Mutation{Name: "m", Write: &setNote, Webhooks: []tidewire.WebhookType{tidewire.WebhookLeft}}),
		"needs Options.Webhook": app.NewNode(t, tidewire.Options{Database: w.db}).Mutation(tidewire.Mutation{
			Name: "m", Write: &tidewire.Write{SQL: []string{"SELECT 1"}}, Webhooks: committed,
		}),
	} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("the declaration gives %v, want %q", err, want)
		}
	}
}
