package query_test

import (
	"slices"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

func TestFirstBoundaryOfARule(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	const (
		never   = time.Duration(0)
		unknown = time.Duration(-1)
	)
	stamp, integer := row.Type{Kind: row.TimestampTZ}, row.Type{Kind: row.Int, Bits: 32}
	text, datetime := row.SQLiteType("TEXT", "", false), row.SQLiteType("DATETIME", "", false)
	in := func(d time.Duration) row.Value { return row.TimeValue(now.Add(d)) }
	for _, tc := range []struct {
		rule   string
		typ    row.Type
		values []row.Value
		want   time.Duration
	}{
		{"t > $now", stamp, []row.Value{in(-time.Hour), in(2 * time.Hour), {}, in(time.Hour)}, time.Hour},
		{"t > $now", stamp, []row.Value{in(0), {}}, never},
		{"t >= $now", stamp, []row.Value{in(0)}, time.Microsecond},
		{"$now >= t", stamp, []row.Value{in(time.Minute)}, time.Minute},
		{"NOT t < $now", stamp, []row.Value{in(time.Minute)}, time.Minute + time.Microsecond},
		{"t > $now - interval '7 days'", stamp, []row.Value{in(-time.Hour)}, 167 * time.Hour},
		{"t > $now", stamp, []row.Value{in(90 * 365 * 24 * time.Hour)}, 90 * 365 * 24 * time.Hour},
		{"t > $now", stamp, []row.Value{row.TimeValue(now.AddDate(500, 0, 0))}, never},
		{"t >= $now", integer, []row.Value{row.IntValue(now.Unix() + 5)}, 6 * time.Second},
		{"t > $now", text, []row.Value{row.TextValue("2026-03-01T12:00:01.250Z")}, 1250 * time.Millisecond},
		{"t > $now", datetime, []row.Value{row.TextValue("2026-03-01 12:30:00")}, 30 * time.Minute},
		{"t > $now", datetime, []row.Value{row.TextValue("2026-03-01T14:10:00+02:00"), row.IntValue(now.Unix() + 3600)}, 10 * time.Minute},
		{"t <= $now", datetime, []row.Value{row.IntValue(now.UnixMilli() + 20), row.IntValue(now.Unix() + 1)}, 20 * time.Millisecond},
		{"t >= $now", row.SQLiteType("DATE", "", false), []row.Value{row.TextValue("2026-03-01")}, 12 * time.Hour},
		{"t = $now.date", text, []row.Value{row.TextValue("2026-03-01")}, 12 * time.Hour},
		{"t = $now.date", text, []row.Value{row.TextValue("2026-03-03")}, 36 * time.Hour},
		{"t > $now", text, []row.Value{row.TextValue("never")}, never},
		{"t > $now.s", text, nil, unknown},
		{"t > $now - interval '1 month'", stamp, nil, unknown},
		{"t > $now", row.Type{Kind: row.Timestamp}, nil, unknown},
		{"t > $now", row.Type{Kind: row.Date}, nil, unknown},
		{"coalesce(t, t) > $now", stamp, nil, unknown},
	} {
		table := &row.Table{
			Name: row.Name{Schema: "public", Table: "links"}, Engine: tc.typ.Engine, Key: []int{0},
			Columns: []row.Column{{Name: "id", Type: row.Type{Kind: row.Int, Engine: tc.typ.Engine}}, {Name: "t", Type: tc.typ}},
		}
		q, err := query.Compile(query.Definition{Name: "links", EntityVisible: tc.rule}, table)
		if err != nil {
			t.Fatalf("%s: %v", tc.rule, err)
		}
		var rows []row.Row
		for _, v := range tc.values {
			rows = append(rows, row.Row{row.IntValue(1), v})
		}
		clock, got := q.Clock, never
		if first := clock.OfOwnRows(slices.Values(rows), now); !first.At.IsZero() {
			got = first.At.Sub(now)
		}
		if !clock.InOwnRows && clock.OfInnerRows(nil, now).Partial {
			got = unknown
		}
		if got != tc.want {
			t.Errorf("%s over %v: the boundary is in %v, want %v", tc.rule, tc.values, got, tc.want)
		}
	}
}
