// Package pgxtrace records the statements of pgx for package endpoints:
//
//	config.ConnConfig.Tracer = pgxtrace.Tracer{}
//
// Beside another tracer, use pgx's package multitracer.
package pgxtrace

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/endpoints"
)

// Tracer implements [pgx.QueryTracer] and [pgx.BatchTracer].
type Tracer struct{}

// record drops the options before the arguments, which would shift each value to the next
// parameter.
func record(ctx context.Context, conn *pgx.Conn, sql string, args []any) {
	for len(args) > 0 {
		switch option := args[0].(type) {
		case pgx.QueryExecMode, pgx.QueryResultFormats, pgx.QueryResultFormatsByOID:
			args = args[1:]
		case pgx.QueryRewriter:
			// After an error the text is empty, which the server follows by its timer.
			sql, args, _ = option.RewriteQuery(ctx, conn, sql, args[1:])
		default:
			endpoints.Record(ctx, sql, args...)
			return
		}
	}
	endpoints.Record(ctx, sql)
}

// TraceQueryStart implements [pgx.QueryTracer].
func (Tracer) TraceQueryStart(ctx context.Context, conn *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	record(ctx, conn, data.SQL, data.Args)
	return ctx
}

// TraceQueryEnd implements [pgx.QueryTracer].
func (Tracer) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// TraceBatchStart implements [pgx.BatchTracer].
func (Tracer) TraceBatchStart(ctx context.Context, conn *pgx.Conn, data pgx.TraceBatchStartData) context.Context {
	for _, query := range data.Batch.QueuedQueries {
		record(ctx, conn, query.SQL, query.Arguments)
	}
	return ctx
}

// TraceBatchQuery implements [pgx.BatchTracer].
func (Tracer) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) {}

// TraceBatchEnd implements [pgx.BatchTracer].
func (Tracer) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData) {}
