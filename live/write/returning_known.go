package write

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/live/write/internal/lineage"
)

// tracedRead is a stored value in a result, with its relation to the row's old and final versions.
type tracedRead struct {
	lineage.Read
	// isPredictable means that a user who had the row before the write knows the value.
	isPredictable bool
	// isReplaced means that the row may have another value at the end of the mutation.
	isReplaced bool
	// mayGetRecastKey has the result of [lineage.Read.MayGetRecastKey].
	mayGetRecastKey bool
	// item is set if a list stays although its rows are not all allowed: see [tracer.asItem].
	item *tracedRead
	// foreignKey has the members of such an item that identify the value's row.
	foreignKey []tracedRead
	// isListAllowed is set in a copy of item, while a list whose rows are all allowed is filtered.
	isListAllowed bool
}

// isUnknownToClient is the opposite of [source.isKnownToClient] for a parameter of a statement.
func isUnknownToClient(param string) bool { return !isInput(param) && param != actorPrefix+"id" }

// withKnowledge takes a read behind a column of statement n.
func (t *tracer) withKnowledge(ctx context.Context, n int, result sqltx.Column, r lineage.Read) tracedRead {
	replaces := func(s *lineage.Statement) bool {
		return s.MayReplace(r.Table.Table, r.Origin) || s.Updates(r.Table.Table) && t.databaseMaySet(ctx, r.Column)
	}
	traced := tracedRead{Read: r, mayGetRecastKey: r.MayGetRecastKey()}
	own, written := t.parsed[n], r.Written
	if r.Key || written != nil && written.IsNew {
		return traced
	}
	traced.isReplaced = slices.ContainsFunc(t.parsed[n+1:], replaces) || written == nil && replaces(own)
	// An unchanged value in its stored form needs no prediction, since it is compared with the old.
	isComparable := hasSameOrigin(result, r.Column) && (written == nil || !written.IsAssigned)
	switch {
	case isComparable, slices.ContainsFunc(t.parsed[:n], replaces):
	case written != nil:
		hasSecret := slices.ContainsFunc(written.Operands, func(param string) bool { return isUnknownToClient(param) && param != now })
		traced.isPredictable = written.FollowsFromOld && !hasSecret && !t.databaseMaySet(ctx, r.Column)
	default: // SQLite's subqueries may see what their own statement has updated.
		traced.isPredictable = t.w.db.Engine() == row.PostgreSQL || !own.Updates(r.Table.Table) || !replaces(own)
	}
	return traced
}

// isSupplied reports whether a returned value is one that the client has sent for its column.
func (r tracedRead) isSupplied(value json.RawMessage, in *input) bool {
	if r.Written == nil || r.Written.Params == nil || slices.ContainsFunc(r.Written.Params, isUnknownToClient) {
		return false
	}
	stored, invalid := valueOf(withoutLabels(r.Type), value)
	return slices.ContainsFunc(r.Written.Params, func(param string) bool {
		sent, err := in.value(param)
		return err == nil && (isSameJSON(sent, value) || invalid == nil && isStoredAs(withoutLabels(r.Type), sent, stored))
	})
}

// storedForm returns a value as queries would, if it can be read as one of its column.
func (r tracedRead) storedForm(value json.RawMessage) json.RawMessage {
	if r.Form == lineage.Plain {
		return value
	}
	if r.Type.Engine == row.SQLite && r.IdentifiesRow() { // As an input, a long integer may be rounded.
		if integer, err := strconv.ParseInt(string(value), 10, 64); err == nil {
			return row.AppendJSON(nil, r.Type, row.IntValue(integer))
		}
	}
	v, err := valueOf(withoutLabels(r.Type), value)
	if err != nil {
		return value
	}
	return row.AppendJSON(nil, withoutLabels(r.Type), v)
}
