package rowguard

import (
	"testing"
	"time"

	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

func TestRowIsYoungOnlyAroundItsSecond(t *testing.T) {
	t.Parallel()
	now := time.Date(2024, 5, 6, 7, 8, 9, 0, time.UTC)
	for _, c := range []struct {
		typ  string
		age  time.Duration
		want bool
	}{
		{"timestamptz", time.Second, true},
		{"timestamptz", -time.Minute, true},
		{"timestamptz", time.Millisecond, false},
		{"timestamptz", 3 * time.Second, false},
		{"timestamptz", 5 * time.Hour, false},
		{"timestamp", 5 * time.Hour, true},
		{"timestamp", -330 * time.Minute, true},
		{"timestamp", time.Minute, false},
		{"timestamp", 24 * time.Hour, false},
	} {
		created := creation{Column: "created_at " + c.typ, Millis: now.Add(-c.age).UnixMilli()}
		if got := created.isYoungIn(period{now, now}); got != c.want {
			t.Errorf("a %s from %v ago: isYoungIn = %v, want %v", c.typ, c.age, got, c.want)
		}
	}
}

func TestMicrosecondsAreNoWholeSecond(t *testing.T) {
	t.Parallel()
	now := time.Date(2024, 5, 6, 7, 8, 9, 1000, time.UTC)
	table := &row.Table{Columns: []row.Column{{Name: "created_at"}}}
	if created := creationOf(table, row.Row{row.TimeValue(now)}); created.Millis == 0 || created.isYoungIn(period{now, now}) {
		t.Errorf("%+v is missing or young", created)
	}
}

func TestSecondOfASlowClockIsAwaited(t *testing.T) {
	now := time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	r := &revision{ledger: &ledger{guards: &Guards{opts: Options{Database: remoteDatabase{}}}}, basis: &basis{}}
	for age, want := range map[time.Duration]bool{time.Minute: true, time.Minute + time.Millisecond: false, 72 * time.Hour: false} {
		var o owner
		r.noteCreation(&o, creation{Column: "created_at timestamptz", Millis: now.Add(-age).UnixMilli()}, now)
		if got := o.YoungUntil.After(now.Add(time.Second)); got != want {
			t.Errorf("a row from %v ago is young: got %v, want %v", age, got, want)
		}
	}
}

type remoteDatabase struct{ feed.Database }

func (remoteDatabase) Engine() row.Engine { return row.PostgreSQL }
