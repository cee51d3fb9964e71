package mysql

import (
	"errors"
	"strings"

	"github.com/go-mysql-org/go-mysql/replication"
)

// An XA transaction is two groups of the log. The first has its rows, and ends with XA END and an
// event for XA PREPARE. The second is XA COMMIT or XA ROLLBACK. The decoder does not keep the rows
// in between, but only whether the transaction has written a followed table.

// mariaPreparedXA is the flag of MariaDB's GTID event that begins the first group.
const mariaPreparedXA = 64

// handleXA reads an XA statement, without its first word.
func (dec *decoder) handleXA(statement string, at place) error {
	verb, id, _ := strings.Cut(statement, " ")
	switch verb {
	case "START":
		dec.kind = preparingGroup
		return nil
	case "END":
		dec.prepared[id] = dec.tx
		dec.lastPrepared = id
		return nil
	}
	first := dec.prepared[id]
	delete(dec.prepared, id)
	switch {
	case verb == "ROLLBACK":
		dec.tx = nil
		return nil
	case first != nil && !first.isEmpty():
		// MariaDB counts this place as visible before its tables have the rows, so a read must not
		// follow at once.
		return errors.New("an XA transaction has written a followed table")
	case first == nil || first.tables != dec.tx.tables:
		dec.tx.invalidateAll("an XA transaction was prepared before the table was followed")
	}
	return dec.commit(groupEnd{at: at})
}

// handlePrepare ends the first group. On MySQL, that may commit the transaction in one phase.
func (dec *decoder) handlePrepare(event replication.Event, at place) error {
	if e, ok := event.(*replication.GenericEvent); ok && len(e.Data) > 0 && e.Data[0] == 0 {
		dec.tx = nil
		return nil
	}
	delete(dec.prepared, dec.lastPrepared)
	return dec.commit(groupEnd{at: at})
}
