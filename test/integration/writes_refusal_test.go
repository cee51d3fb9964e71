package integration_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

func TestRuleRejectionsAreRefusalsWithoutUnwrapping(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(`CREATE TABLE things (id int PRIMARY KEY, v int); INSERT INTO things VALUES (1, 0), (2, 1), (3, 9)`)
		entity := live.Entity{Name: "thing", From: "things", Visible: "v > 0", Write: "v < 5", Writable: []string{"v"}}
		w, err := write.New("set", write.Definition{Entity: "thing", Update: map[string]any{"v": "$v"}}, entity, db.Database)
		if err != nil {
			t.Fatal(err)
		}
		store, err := db.Database.(interface {
			Writes(context.Context) (mutation.Store, error)
		}).Writes(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		m := mutation.Mutation{Store: store, Run: w.Run, Prepare: w.Prepare}
		for _, tt := range []struct {
			input string
			code  wire.Code
		}{
			{`{"id":1,"v":2}`, wire.CodeRecordGone},
			{`{"id":2,"v":7}`, wire.CodeWriteForbidden},
			{`{"id":3,"v":2}`, wire.CodeWriteForbidden},
		} {
			_, err := m.Do(t.Context(), &mutation.Call{Name: "set", Key: tt.input, Input: []byte(tt.input)}, time.Hour)
			if refusal, ok := err.(*mutation.Refusal); !ok || refusal.Code != tt.code {
				t.Errorf("%s: error = %T %v, want a *mutation.Refusal with %s", tt.input, err, err, tt.code)
			}
			if _, ok := errors.AsType[*rejection.Write](err); !ok {
				t.Errorf("%s: the error does not name its rule", tt.input)
			}
		}
	})
}
