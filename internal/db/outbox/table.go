package outbox

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"
)

const (
	// Lease is how long other nodes wait for a sender that has gone silent.
	Lease = 15 * time.Second
	// MaxBatch is the most events of one request. They have at most maxBatchBytes, unless the first
	// alone has more.
	MaxBatch      = 100
	maxBatchBytes = 1 << 20
)

// Table is the table of events. It is safe for concurrent use.
type Table struct {
	db      Database
	dialect Dialect
	names   *strings.Replacer
}

// NewTable returns the table that [Database.Locate] has found.
func NewTable(db Database, name string) *Table {
	d := db.Dialect()
	return &Table{db, d, strings.NewReplacer(
		"{events}", name, "{lease}", name+LeaseSuffix, "{now}", d.Now, "{limit idle}", d.LimitIdle, "{order}", d.Order,
	)}
}

// Add stores an event in a mutation's transaction. It gets its number only after the commit,
// because a handler would skip an event that commits after one with a higher number.
func (t *Table) Add(tx Tx, id, body string) error {
	const insert = `INSERT INTO {events} (id, at, due, bytes, body) VALUES ($1, {now}, {now}, $2, $3)`
	return tx.AtCommit(t.names.Replace(insert), id, text(len(body)), body)
}

// Backlog describes the events that wait.
type Backlog struct {
	// Events counts all of them, Due those that can be sent now, and SetAside those that the
	// backend has kept rejecting.
	Events, Due, SetAside int
	// Age is that of the oldest.
	Age time.Duration
}

// Backlog reads the whole table.
func (t *Table) Backlog(ctx context.Context) (Backlog, error) {
	rows, err := t.db.Read(ctx, t.names.Replace(`SELECT count(*), count(CASE WHEN due <= (SELECT {now}) THEN 1 END),
		count(CASE WHEN deferrals > 0 THEN 1 END), {now} - min(at) FROM {events}`))
	if err != nil {
		return Backlog{}, err
	}
	r := rows[0]
	return Backlog{int(number(r[0])), int(number(r[1])), int(number(r[2])), time.Duration(number(r[3])) * time.Microsecond}, nil
}

// Event is a stored event with its present number.
type Event struct {
	ID  string
	Seq int64
	// Deferrals is how often it has been set aside.
	Deferrals int
	Body      string
}

// Turn is what a sender does in one transaction.
type Turn struct {
	// Sender is unique to a run of a node.
	Sender string
	// Handled are the first events of the last batch, which the backend has acknowledged.
	Handled []Event
	// SetAside, if not nil, loses its number and is not sent for Delay.
	SetAside *Event
	// Skip is like SetAside, but does not count as a deferral.
	Skip  *Event
	Delay time.Duration
	// Recall has the ids of skipped events that return to their places. The events behind them get
	// new numbers.
	Recall []string
	// Limit is the most events to take.
	Limit int
}

// Take settles the last batch and returns the next, lowest numbers first. It returns none while
// another sender has the lease. A sender has the lease only while it has events, so that an idle
// cluster sends each event at once from the node that has committed it.
func (t *Table) Take(ctx context.Context, turn Turn) (events []Event, err error) {
	err = t.db.Transact(ctx, func(query Query) error {
		tx := &transaction{query: query, dialect: t.dialect, names: t.names}
		events = tx.take(turn)
		return tx.err
	})
	if err != nil {
		return nil, err
	}
	return events, nil
}

// Renew extends the lease, if the sender still has it.
func (t *Table) Renew(ctx context.Context, sender string) error {
	renew := `UPDATE {lease} SET expires = {now} + ` + text(Lease.Microseconds()) + ` WHERE holder = $1`
	if t.dialect.hasReturning() {
		renew += ` RETURNING {limit idle}`
	}
	return t.db.Transact(ctx, func(query Query) error {
		_, err := query(t.names.Replace(renew), sender)
		return err
	})
}

// transaction runs statements until one fails. Later ones return no rows.
type transaction struct {
	query   Query
	dialect Dialect
	names   *strings.Replacer
	err     error
}

func (tx *transaction) run(sql string, args ...any) (rows [][]string) {
	if tx.err == nil {
		rows, tx.err = tx.query(tx.names.Replace(sql), args...)
	}
	return rows
}

func (tx *transaction) take(turn Turn) []Event {
	// The row is locked even if another sender has the lease. That sender then either sees all that
	// has committed by now, or has released the lease.
	lease := tx.lockLease()
	if tx.err != nil {
		return nil
	}
	holder, expires, last, now := lease[0][0], number(lease[0][1]), number(lease[0][2]), number(lease[0][3])
	tx.acknowledge(turn.Handled)
	if holder != turn.Sender && expires > now {
		return nil
	}
	if e := turn.SetAside; e != nil {
		tx.run(`UPDATE {events} SET seq = NULL, due = $1, deferrals = deferrals + 1 WHERE id = $2 AND seq = $3`,
			text(now+turn.Delay.Microseconds()), e.ID, text(e.Seq))
	}
	if e := turn.Skip; e != nil {
		tx.run(`UPDATE {events} SET seq = NULL, due = $1 WHERE id = $2 AND seq = $3`, text(now+turn.Delay.Microseconds()), e.ID, text(e.Seq))
	}
	if turn.Recall != nil {
		list, _ := json.Marshal(turn.Recall) // Strings always encode.
		tx.run(`UPDATE {events} SET due = at WHERE deferrals = 0 AND id IN (SELECT value FROM `+tx.elements("$1")+`)`, string(list))
		tx.run(`UPDATE {events} SET seq = NULL WHERE seq IS NOT NULL`)
	}
	// The clock keeps numbers rising after the database has been restored from a backup.
	last = max(last, now)
	last += tx.numberDue(last, now)
	events := tx.lowest(turn.Limit)
	holder, expires = "", 0
	if len(events) > 0 {
		holder, expires = turn.Sender, now+Lease.Microseconds()
	}
	tx.run(`UPDATE {lease} SET holder = $1, expires = $2, seq = $3`, holder, text(expires), text(last))
	return events
}

// lockLease returns one row with the holder, the expiry, the last number and the time.
func (tx *transaction) lockLease() [][]string {
	if tx.dialect.hasReturning() {
		return tx.run(`INSERT INTO {lease} VALUES (1, '', 0, 0) ON CONFLICT (id) DO UPDATE SET id = 1
			RETURNING holder, expires, seq, {now}, {limit idle}`)
	}
	tx.run(tx.dialect.LockLease)
	return tx.run(`SELECT holder, expires, seq, {now} FROM {lease}`)
}

func (tx *transaction) elements(array string) string { return fmt.Sprintf(tx.dialect.Elements, array) }

// acknowledge deletes events unless they have been set aside since. A handler acknowledges a late
// request of a former sender without acting on it, so the id alone would lose such an event.
func (tx *transaction) acknowledge(handled []Event) {
	if len(handled) == 0 {
		return
	}
	ids := make([]string, len(handled))
	for i, e := range handled {
		ids[i] = e.ID
	}
	list, _ := json.Marshal(ids) // Strings always encode.
	tx.run(`DELETE FROM {events} WHERE seq BETWEEN $1 AND $2 AND id IN (SELECT value FROM `+tx.elements("$3")+`)`,
		text(handled[0].Seq), text(handled[len(handled)-1].Seq), string(list))
}

// numberDue numbers the next batch once the last is done, and returns how many numbers it has used.
func (tx *transaction) numberDue(after, now int64) int64 {
	const numbered = `SELECT 1 FROM {events} WHERE seq IS NOT NULL`
	batch := `SELECT id AS chosen, row_number() OVER (ORDER BY {order}) AS place FROM {events}
		WHERE seq IS NULL AND due <= $2 ORDER BY {order} LIMIT ` + text(MaxBatch)
	if tx.dialect.hasReturning() {
		return int64(len(tx.run(`UPDATE {events} SET seq = CAST($1 AS bigint) + place FROM (`+batch+`) AS batch
			WHERE id = chosen AND NOT EXISTS (`+numbered+`) RETURNING 1`, text(after), text(now))))
	}
	if len(tx.run(numbered)) > 0 {
		return 0
	}
	tx.run(fmt.Sprintf(tx.dialect.Number, batch), text(after), text(now))
	return int64(len(tx.run(numbered)))
}

func (tx *transaction) lowest(limit int) (events []Event) {
	rows := tx.run(`SELECT id, seq, deferrals, body FROM {events}
		JOIN (SELECT id, sum(bytes) OVER (ORDER BY seq) AS total FROM {events} WHERE seq IS NOT NULL) AS numbered USING (id)
		WHERE seq IS NOT NULL AND (total = bytes OR total <= ` + text(maxBatchBytes) + `) ORDER BY seq LIMIT ` + text(limit))
	for _, r := range rows {
		events = append(events, Event{ID: r[0], Seq: number(r[1]), Deferrals: int(number(r[2])), Body: r[3]})
	}
	return events
}

func text[N int | int64](n N) string { return strconv.FormatInt(int64(n), 10) }

// number reads an integer column, in which NULL counts as 0.
func number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}
