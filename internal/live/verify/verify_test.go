package verify_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/verify"
	"github.com/tidewire/tidewire/internal/query"
)

// stored is a snapshot that answers every statement alike.
type stored struct {
	feed.Snapshot
	rows []row.Row
	err  error
}

func (s stored) Select(context.Context, feed.Select) ([]row.Row, error) { return s.rows, s.err }

func member(id, team, role int64) row.Row {
	return row.Row{row.IntValue(id), row.IntValue(team), row.IntValue(role)}
}

// facts returns a batch in which three owners depend on member 1, each in another way.
func facts(t *testing.T) *verify.Batch {
	table := &row.Table{Name: row.Name{Schema: "public", Table: "member"}, Key: []int{0}}
	for _, name := range []string{"id", "team", "role"} {
		table.Columns = append(table.Columns, row.Column{Name: name, Type: row.Type{Kind: row.Int}})
	}
	q, err := query.Compile(query.Definition{Name: "members", From: "member", Where: "team = 1"}, table)
	if err != nil {
		t.Fatal(err)
	}
	bound, err := q.Bind(query.Input{Text: "{}"})
	if err != nil {
		t.Fatal(err)
	}
	b := &verify.Batch{}
	b.Shown("shown", q, member(1, 1, 1))
	b.Granting("granting", q, member(1, 1, 1))
	b.Exhaustive("exhaustive", bound, []row.Row{member(1, 1, 1)})
	return b
}

func TestOnlyWhatMayRevokeIsSuspected(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		now  stored
		want []string
	}{
		"no change":        {stored{rows: []row.Row{member(1, 1, 1)}}, nil},
		"a delete":         {stored{}, []string{"granting"}},
		"an insert":        {stored{rows: []row.Row{member(1, 1, 1), member(2, 1, 1)}}, []string{"exhaustive"}},
		"a filtered value": {stored{rows: []row.Row{member(1, 2, 1)}}, []string{"granting", "shown"}},
		"another value":    {stored{rows: []row.Row{member(1, 1, 2)}}, []string{"granting"}},
		"a failed read":    {stored{err: errors.New("down")}, []string{"exhaustive", "granting", "shown"}},
	} {
		b := facts(t)
		if err := b.Load(t.Context(), c.now); err != nil {
			b.GiveUp()
		}
		var got []string
		for _, owner := range b.Suspects {
			got = append(got, owner.(string))
		}
		slices.Sort(got)
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the suspects are %q, want %q", name, got, c.want)
		}
	}
}
