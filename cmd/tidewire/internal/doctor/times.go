package doctor

import (
	"slices"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// times warns about times that do not mean what they seem to.
func (d *doctor) times(cfg config.Config, queries []*query.Query) {
	decided := cfg.Postgres.Timestamps != ""
	for _, q := range queries {
		if slices.Contains(q.Params(), "now") {
			d.say("warn", "query %q: $now is an input that the client chooses", q.Definition.Name)
			d.say("", "fix: declare every: 1m to use the server's clock, or rename the input")
		}
		for i, c := range q.Table.Columns {
			if !decided && c.Type.Kind == row.Timestamp && q.Reads.Has(i) {
				decided = true
				d.say("warn", "%s.%s is a timestamp without time zone, which browsers read as their local time", q.Table.Table, c.Name)
				d.say("", "fix: set postgres.timestamps to utc if such columns hold UTC, as with Prisma, Drizzle and Rails, or else to local")
			}
		}
	}
}

// assumedInterval warns of a query that was compiled with an interval, although it declares none.
func (d *doctor) assumedInterval(cfg config.Config, q *query.Query) {
	declaresNone := func(declared config.Query) bool { return declared.Name == q.Definition.Name && declared.Every == 0 }
	if q.Definition.Every != 0 && slices.ContainsFunc(cfg.Queries, declaresNone) {
		d.say("warn", "query %q: a literal such as 'today' depends on the clock, so every: 1m is assumed", q.Definition.Name)
		d.say("", "fix: declare every on the query")
	}
}
