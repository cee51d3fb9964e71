package checks

import (
	"context"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/cmd/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// times warns about times that do not mean what they seem to.
func (x *examination) times(context.Context) {
	decided := x.cfg.Postgres.Timestamps != ""
	for _, q := range x.declared.Queries {
		if slices.Contains(q.Params(), "now") {
			x.warn("QUERY_CLIENT_CLOCK", q.Definition.Name,
				fmt.Sprintf("query %q: $now is an input that the client chooses", q.Definition.Name),
				"declare every: 1m to use the server's clock, or rename the input")
		}
		for i, c := range q.Table.Columns {
			if !decided && c.Type.Kind == row.Timestamp && q.Reads.Has(i) {
				decided = true
				x.warn("TIMESTAMP_WITHOUT_ZONE", "postgres.timestamps",
					fmt.Sprintf("%s.%s is a timestamp without time zone, which browsers read as their local time", q.Table.Table, c.Name),
					"set postgres.timestamps to utc if such columns hold UTC, as with Prisma, Drizzle and Rails, or else to local")
			}
		}
	}
}

// assumedInterval warns of a query that was compiled with an interval, although it declares none.
func (x *examination) assumedInterval(cfg config.Config, q *query.Query) {
	declaresNone := func(declared config.Query) bool { return declared.Name == q.Definition.Name && declared.Every == 0 }
	if q.Definition.Every != 0 && slices.ContainsFunc(cfg.Queries, declaresNone) {
		x.warn("QUERY_INTERVAL_ASSUMED", q.Definition.Name,
			fmt.Sprintf("query %q: a literal such as 'today' depends on the clock, so every: 1m is assumed", q.Definition.Name),
			"declare every on the query")
	}
}

// timeInputs warns of the inputs that SQLite would compare in another form than the stored one.
func (x *examination) timeInputs(q *query.Query) {
	for _, p := range q.InputParams() {
		if k := p.Type.Kind; sqldialect.Of(q.Table.Engine).DynamicTypes && (k == row.Timestamp || k == row.TimestampTZ) {
			x.warn("QUERY_TIME_INPUT", q.Definition.Name,
				fmt.Sprintf("query %q: SQLite compares $%s as ISO 8601 text, which is wrong for CURRENT_TIMESTAMP or Unix times", q.Definition.Name, p.Name),
				"remove the parameter's type, and pass times in the form that the column stores")
		}
	}
}

func (x *examination) writtenTimes(ctx context.Context) {
	x.found(x.declared.TimeMismatches(ctx, x.db)...)
}

func (x *examination) mixedTimes(ctx context.Context) {
	x.found(x.declared.MixedTimes(ctx, x.db)...)
}

func (x *examination) ruleTimes(ctx context.Context) {
	x.found(server.RuleTimeWarnings(ctx, x.db, x.cfg)...)
}
