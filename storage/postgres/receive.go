package postgres

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
)

const (
	// maxMessageBytes is the longest message of the protocol, and the driver's default limit.
	maxMessageBytes = 1<<30 - 2
	// messageSlack is added to the limit of a row. It covers values whose text is longer than their
	// form in memory, and the messages that are no rows, such as notices.
	messageSlack = 1 << 20
)

// receiver passes the rows of a statement to a sink, and cancels the statement when the sink fails.
//
// A message begins with its length, so the driver rejects a row above the sink's limit before it
// allocates a buffer. After that, as after a cancellation, the driver asks the server to stop and
// closes the connection.
type receiver struct {
	conn   *pgconn.PgConn
	table  *row.Table
	sink   rowstream.Sink
	cancel context.CancelFunc

	hasBytes bool  // a column arrives as hexadecimal text, at twice its size
	limit    int   // of the next row; zero means none
	ended    error // why the statement was cancelled
}

// newReceiver also returns the context for the statement. The caller calls [receiver.close].
func newReceiver(ctx context.Context, conn *pgconn.PgConn, t *row.Table, to rowstream.Sink) (context.Context, *receiver) {
	r := &receiver{conn: conn, table: t, sink: to}
	r.hasBytes = slices.ContainsFunc(t.Columns, func(c row.Column) bool { return c.Type.Kind == row.Bytes })
	ctx, r.cancel = context.WithCancel(ctx)
	r.limitNextRow()
	return ctx, r
}

func (r *receiver) limitNextRow() {
	r.limit = min(r.sink.MaxRowBytes(), maxMessageBytes)
	message := int64(r.limit) + messageSlack
	if r.hasBytes {
		message += int64(r.limit)
	}
	if r.limit == 0 {
		message = maxMessageBytes
	}
	r.conn.Frontend().SetMaxBodyLen(int(min(message, maxMessageBytes)))
}

// take handles the values of one row, which are valid until it returns.
func (r *receiver) take(input int, values [][]byte) error {
	if r.exceedsLimit(values) {
		return r.end(rowstream.ErrRowTooLarge)
	}
	parsed, err := rowOf(values, r.table)
	if err != nil {
		return err
	}
	if err := r.sink.Take(input, parsed); err != nil {
		return r.end(err)
	}
	r.limitNextRow()
	return nil
}

// exceedsLimit finds a row that only the allowance for hexadecimal text has let through.
func (r *receiver) exceedsLimit(values [][]byte) bool {
	if !r.hasBytes || r.limit == 0 || len(values) != len(r.table.Columns) {
		return false
	}
	size := 0
	for i, v := range values {
		if r.table.Columns[i].Type.Kind == row.Bytes {
			size += len(v) / 2
		} else {
			size += len(v)
		}
	}
	return size > r.limit+messageSlack
}

func (r *receiver) end(why error) error {
	r.ended = why
	r.cancel()
	return why
}

// close is called with the error of the statement once it is over. It returns the error to report.
func (r *receiver) close(err error) error {
	r.cancel()
	if !r.conn.IsClosed() { // A closed connection is being cleaned up by another goroutine.
		r.conn.Frontend().SetMaxBodyLen(maxMessageBytes)
	}
	if r.ended != nil {
		return r.ended
	}
	if _, tooLong := errors.AsType[*pgproto3.ExceededMaxBodyLenErr](err); tooLong {
		return rowstream.ErrRowTooLarge
	}
	return err
}
