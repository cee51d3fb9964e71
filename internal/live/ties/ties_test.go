package ties_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/live/ties"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

// tableOf returns a table with the key id and one more column of integers.
func tableOf(name, column string) *row.Table {
	integer := row.Type{Kind: row.Int}
	return &row.Table{
		Name:    row.Name{Schema: "public", Table: name},
		Columns: []row.Column{{Name: "id", Type: integer}, {Name: column, Type: integer}},
		Key:     []int{0},
	}
}

var messages, threads = tableOf("messages", "thread"), tableOf("threads", "owner")

// Thread 1, which user 7 owns, changes. The policies of messages read it.
func TestEffectOfAChangedRow(t *testing.T) {
	t.Parallel()
	toRow := rlsplan.Tie{Column: "id", RowTable: messages.Identity(), RowColumn: "thread"}
	toActor := rlsplan.Tie{Column: "owner", Setting: "user"}
	for name, c := range map[string]struct {
		tie         rlsplan.Tie
		where, user string
		searchable  []string
		want        ties.Effect
	}{
		"its owner":          {tie: toActor, user: "7", want: ties.Reread},
		"another user":       {tie: toActor, user: "8", want: ties.None},
		"its messages":       {toRow, "thread = 1", "", []string{"thread"}, ties.LookUp},
		"other messages":     {toRow, "thread = 2", "", []string{"thread"}, ties.None},
		"all messages":       {toRow, "", "", []string{"thread"}, ties.LookUp},
		"a costly look-up":   {toRow, "thread = 1", "", nil, ties.Reread},
		"no look-up, others": {toRow, "thread = 2", "", nil, ties.None},
	} {
		q, err := query.Compile(query.Definition{Name: "q", Where: c.where}, messages)
		if err != nil {
			t.Fatal(err)
		}
		bound, err := q.Bind(query.Input{Text: "{}"})
		if err != nil {
			t.Fatal(err)
		}
		placed := ties.Place(q, threads, ties.Resolve(threads, []rlsplan.Tie{c.tie}), c.searchable)
		var values ties.Values
		if len(placed) != 1 || !values.Add(placed, row.Row{row.IntValue(1), row.IntValue(7)}) {
			t.Fatalf("%s: the row gives no value to the ties %v", name, placed)
		}
		identity := sqlrole.Identity{Settings: []string{"user", c.user}}
		filters := map[*ties.Tie]ties.Filter{&placed[0]: placed[0].FilterOf(bound, identity)}
		if got := values.EffectOn(filters); got != c.want {
			t.Errorf("%s: EffectOn = %d, want %d", name, got, c.want)
		}
	}
}

func TestOneMissingColumnVoidsAllTies(t *testing.T) {
	t.Parallel()
	planned := []rlsplan.Tie{{Column: "owner", Setting: "user"}, {Column: "gone", Setting: "user"}}
	if got := ties.Resolve(threads, planned); got != nil {
		t.Errorf("Resolve = %v, want nil", got)
	}
}
