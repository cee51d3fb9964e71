package mysql

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

// decoder turns the events of the log into transactions. The replica's goroutine owns it.
//
// The log consists of groups. Each begins with a GTID, and is one statement, or a transaction that
// ends with an XID or a COMMIT. Few events stand between groups.
type decoder struct {
	s        *stream
	server   *server
	database string // folded
	cascades *pastKeeper

	file place // the start of the present file
	// tx is the present group, or nil.
	tx   *transaction
	kind groupKind

	// prepared has the XA transactions that wait for their second group, by their IDs.
	prepared     map[string]*transaction
	lastPrepared string
	checkedIDs   map[*table]uint64 // see [decoder.checkTable]
}

// groupKind says how the present group ends. On MySQL, each is a statementGroup until its first
// statement is BEGIN or XA START.
type groupKind uint8

const (
	statementGroup   groupKind = iota // with its first statement
	transactionGroup                  // with an XID, COMMIT or ROLLBACK
	preparingGroup                    // with XA PREPARE
)

// noForeignKeyChecks is the flag of a rows event whose session has foreign_key_checks=0.
const noForeignKeyChecks = 2

func newDecoder(s *stream, cascades *pastKeeper) *decoder {
	server := s.d.server.Load()
	return &decoder{
		s: s, server: server, database: server.fold(s.d.config.DBName), cascades: cascades,
		file: s.start.at.withOffset(0), prepared: map[string]*transaction{},
		checkedIDs: map[*table]uint64{},
	}
}

// hasPlace reports false for the events whose positions mean nothing. The server sends those that
// describe a file ahead of any starting point.
func hasPlace(event *replication.BinlogEvent) bool {
	switch event.Header.EventType {
	case replication.HEARTBEAT_EVENT, replication.HEARTBEAT_LOG_EVENT_V2,
		replication.FORMAT_DESCRIPTION_EVENT, replication.MARIADB_START_ENCRYPTION_EVENT:
		return false
	}
	return true
}

// HandleEvent implements [replication.EventHandler]. An error ends the stream.
func (dec *decoder) HandleEvent(event *replication.BinlogEvent) error {
	if !hasPlace(event) {
		return nil
	}
	dec.s.d.feed.lastEvent.Store(time.Now().UnixNano())
	if rotation, ok := event.Event.(*replication.RotateEvent); ok {
		at := placeOf(string(rotation.NextLogName), rotation.Position)
		dec.file = at.withOffset(0)
		return dec.s.advance(at, nil, 0)
	}
	at := dec.file.withOffset(event.Header.LogPos)
	err := dec.handle(event, at)
	if err == nil && dec.tx == nil {
		err = dec.s.advance(at, nil, 0)
	}
	return err
}

// handle reads an event that ends at a place.
func (dec *decoder) handle(event *replication.BinlogEvent, at place) error {
	switch event.Header.EventType {
	case replication.XA_PREPARE_LOG_EVENT:
		return dec.handlePrepare(event.Event, at)
	case replication.INCIDENT_EVENT, replication.EXECUTE_LOAD_QUERY_EVENT:
		return fmt.Errorf("the log has an event that cannot be followed: %s", event.Header.EventType)
	}
	switch e := event.Event.(type) {
	case *replication.GTIDEvent, *replication.GtidTaggedLogEvent:
		dec.begin(statementGroup)
	case *replication.MariadbGTIDEvent:
		dec.begin(mariaGroupKind(e))
	case *replication.TransactionPayloadEvent:
		for _, packed := range e.Events {
			if err := dec.handle(packed, at); err != nil {
				return err
			}
		}
	case *replication.RowsEvent:
		return dec.handleRows(e)
	case *replication.QueryEvent:
		return dec.handleStatement(string(e.Query), string(e.Schema), at)
	case *replication.XIDEvent:
		return dec.commit(groupEnd{at: at, hasXID: true})
	}
	return nil
}

func mariaGroupKind(e *replication.MariadbGTIDEvent) groupKind {
	switch {
	case e.Flags&mariaPreparedXA != 0:
		return preparingGroup
	case e.IsStandalone():
		return statementGroup
	}
	return transactionGroup
}

func (dec *decoder) begin(kind groupKind) {
	dec.tx = &transaction{tables: dec.s.beginGroup(), maxBytes: dec.s.d.opts.MaxTransaction, cascades: dec.cascades}
	dec.kind = kind
}

func (dec *decoder) commit(end groupEnd) error {
	tx := dec.tx
	if tx == nil {
		return errors.New("the log has a commit outside a transaction")
	}
	dec.tx = nil
	for _, lost := range tx.invalid {
		dec.s.d.log.Info("rereading the live queries of a table", "table", lost.table.Name.Table, "reason", lost.reason)
	}
	changes, bytes := tx.finish()
	dec.s.recent.add(end)
	return dec.s.advance(end.at, changes, bytes)
}

// handleStatement reads transaction control, and passes other statements on.
func (dec *decoder) handleStatement(text, database string, at place) error {
	isRollback := text == "ROLLBACK" || strings.HasPrefix(text, "ROLLBACK TO ")
	switch {
	case dec.tx == nil:
		return errors.New("the log has a statement outside a group")
	case text == "BEGIN":
		dec.kind = transactionGroup
		return nil
	case isRollback && !dec.tx.isEmpty():
		return errors.New("the log has rows of a followed table that may have been rolled back")
	case text == "COMMIT", text == "ROLLBACK":
		return dec.commit(groupEnd{at: at})
	case isRollback, strings.HasPrefix(text, "SAVEPOINT "):
		return nil
	case strings.HasPrefix(text, "XA "):
		return dec.handleXA(strings.TrimPrefix(text, "XA "), at)
	}
	if err := dec.handleChange(text, database); err != nil || dec.kind != statementGroup {
		return err
	}
	return dec.commit(groupEnd{at: at})
}

// handleChange reads DDL, or a write whose session does not log rows. It ends the stream if that
// names a followed table. Any other write in the database may reach one through a view, a trigger
// or a function.
func (dec *decoder) handleChange(text, database string) error {
	lower := strings.ToLower(text)
	namesDatabase := hasName(lower, dec.database)
	if !namesDatabase && dec.server.fold(database) != dec.database {
		return nil
	}
	names := dec.s.countStatement().names()
	if i := slices.IndexFunc(names, func(name string) bool { return hasName(lower, name) }); i >= 0 {
		return fmt.Errorf("%w: a logged statement names %s", feed.ErrAltered, names[i])
	}
	mayDrop := hasName(lower, "drop") && (hasName(lower, "database") || hasName(lower, "schema"))
	if namesDatabase && mayDrop {
		return fmt.Errorf("%w: the database may have been dropped", feed.ErrAltered)
	}
	if dec.kind != statementGroup {
		dec.tx.invalidateAll("the log has a write without its rows; see binlog_format")
	}
	return nil
}

// hasName reports whether a statement in lower case has a name as a whole word, also in a comment,
// since the server runs some of those. A false alarm costs only a reset.
func hasName(statement, name string) bool {
	name = strings.ToLower(name)
	// A quote within a name may be doubled, so the search is for the part before it.
	name, _, _ = strings.Cut(strings.ReplaceAll(name, "`", `"`), `"`)
	isWord := func(i int) bool {
		if i < 0 || i >= len(statement) {
			return false
		}
		b := statement[i]
		return b >= 'a' && b <= 'z' || b >= '0' && b <= '9' || b == '_'
	}
	for from := 0; from <= len(statement); from++ {
		offset := strings.Index(statement[from:], name)
		if offset < 0 {
			break
		}
		from += offset
		if !isWord(from-1) && !isWord(from+len(name)) {
			return true
		}
	}
	return false
}

// tableOf returns the followed table of a rows event, or nil.
func (dec *decoder) tableOf(e *replication.RowsEvent) *table {
	if dec.tx == nil || dec.server.fold(string(e.Table.Schema)) != dec.database {
		return nil
	}
	return dec.tx.tables.byName[dec.server.fold(string(e.Table.Table))]
}

// decodeRows skips the rows of other tables, whose types the library may not know. It leaves an
// event without rows if they are not needed or cannot be decoded.
func (dec *decoder) decodeRows(e *replication.RowsEvent, data []byte) error {
	at, err := e.DecodeHeader(data)
	if err != nil {
		return err
	}
	if t := dec.tableOf(e); t != nil && dec.tx.wants(t) && e.DecodeData(at, data) != nil {
		e.Rows = nil
	}
	return nil
}

func (dec *decoder) handleRows(e *replication.RowsEvent) error {
	t := dec.tableOf(e)
	if t == nil {
		return nil
	}
	if int(e.ColumnCount) < len(t.Columns) {
		return errDescriptionChanged
	}
	if err := dec.checkTable(t, e); err != nil {
		return err
	}
	if dec.kind == preparingGroup {
		dec.tx.invalidateFamily(t, "an XA transaction has written it")
		return nil
	}
	// A cascade can follow from anything but an insert.
	cascades := e.Flags&noForeignKeyChecks == 0 && e.Type() != replication.EnumRowsEventTypeInsert
	rows, err := loggedRows(t, e)
	switch {
	case err != nil && cascades:
		dec.tx.invalidateFamily(t, err.Error())
	case err != nil:
		dec.tx.invalidate(t, err.Error())
	case e.Type() == replication.EnumRowsEventTypeInsert:
		for _, r := range rows {
			dec.tx.add(t, feed.Insert, nil, r)
		}
	case e.Type() == replication.EnumRowsEventTypeDelete:
		dec.tx.deleteLogged(t, rows, cascades)
	default:
		for pair := range slices.Chunk(rows, 2) {
			dec.tx.update(t, pair[0], pair[1], cascades)
		}
	}
	return nil
}

var errPartialRows = errors.New("the log has only a part of its rows; see binlog_row_image and binlog_row_value_options")

// loggedRows converts the rows of an event. An update has the old and the new one of each.
func loggedRows(t *table, e *replication.RowsEvent) ([]row.Row, error) {
	if e.Rows == nil {
		return nil, errors.New("its rows are not decoded")
	}
	if e.Type() == replication.EnumRowsEventTypeUnknown {
		return nil, errPartialRows
	}
	rows := make([]row.Row, len(e.Rows))
	for i, cells := range e.Rows {
		if skipped := e.SkippedColumns[i]; len(skipped) > 0 && skipped[0] < len(t.Columns) {
			return nil, errPartialRows
		}
		var former loggedRow
		if e.Type() == replication.EnumRowsEventTypeUpdate && i%2 == 1 {
			former = loggedRow{e.Rows[i-1], rows[i-1]}
		}
		var err error
		if rows[i], err = t.logged(cells, former); err != nil {
			return nil, err
		}
	}
	return rows, nil
}
