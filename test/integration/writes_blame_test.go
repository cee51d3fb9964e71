package integration_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/mutation"
)

func TestRejectionsBlameOnlyTheClaimsOfTheFailedCondition(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(`CREATE TABLE things (id int PRIMARY KEY, v int); INSERT INTO things VALUES (1, 1), (2, 9);
			CREATE TABLE shown (id int PRIMARY KEY); INSERT INTO shown VALUES (1), (7), (9)`)
		store, err := db.Database.(interface {
			Writes(context.Context) (mutation.Store, error)
		}).Writes(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		const (
			plainVisible  = "v > 0 OR v = $actor.link"
			joinedVisible = "v IN (SELECT id FROM shown) OR v = $actor.link"
			plainRule     = "v < 5 OR v = $actor.level"
			joinedRule    = "id IN (SELECT id FROM shown WHERE id < 5) OR v = $actor.level OR v = $actor.link"
		)
		update := write.Definition{Entity: "thing", Update: map[string]any{"v": "$v"}}
		insert := write.Definition{Entity: "thing", Insert: map[string]any{"id": "$id", "v": "$v"}}
		for _, c := range []struct {
			name, visible, rule string
			write               write.Definition
			input               string
			want                []string
		}{
			{"the old row fails the rule", joinedVisible, plainRule, update, `{"id":2,"v":1}`, []string{"level"}},
			{"the new row fails the rule", joinedVisible, plainRule, update, `{"id":1,"v":7}`, []string{"level"}},
			{"the new row is hidden", joinedVisible, plainRule, update, `{"id":1,"v":2}`, []string{"link"}},
			{"an insert fails the rule", plainVisible, plainRule, insert, `{"id":3,"v":7}`, []string{"level"}},
			{"an insert is hidden", plainVisible, plainRule, insert, `{"id":3,"v":0}`, []string{"link"}},
			{"there is no rule", plainVisible, "", insert, `{"id":3,"v":0}`, []string{"link"}},
			{"either may have failed", joinedVisible, joinedRule, insert, `{"id":3,"v":7}`, []string{"link"}},
		} {
			entity := live.Entity{Name: "thing", From: "things", Visible: c.visible, Write: c.rule, Writable: []string{"v"}}
			w, err := write.New("set", c.write, entity, db.Database)
			if err != nil {
				t.Fatal(err)
			}
			m := mutation.Mutation{Store: store, Run: w.Run, Prepare: w.Prepare}
			_, err = m.Do(t.Context(), &mutation.Call{Name: "set", Key: c.name, Input: []byte(c.input)}, time.Hour)
			why, explained := errors.AsType[*rejection.Write](err)
			if !explained {
				t.Errorf("%s: error = %v, want a rejection by a rule", c.name, err)
			} else if !slices.Equal(why.Blamed, c.want) {
				t.Errorf("%s: blamed = %v, want %v", c.name, why.Blamed, c.want)
			}
		}
	})
}
