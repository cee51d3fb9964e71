package documents

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/node/webhooks"
	"github.com/tidewire/tidewire/stream"
)

// The table of updates is the queue of the changed webhook. A row is inserted with its actor and
// with notified false, which is also the default for a backend's own INSERT. So an edit and its
// place in the queue are one commit. After a delivery, the rows that were read before it are
// replaced by their union with notified true. That needs no privilege beyond those of a compaction,
// which in turn keeps the waiting rows of each actor apart.

const (
	notifiedColumn = "notified"
	actorColumn    = "actor"

	// documentsPerScan bounds the changed documents of a pattern that a node keeps track of.
	documentsPerScan = 10_000
	// actorsPerEvent bounds an event. The rows of further actors wait for the next one.
	actorsPerEvent = 100
	// prefixBytes is the start of a row's data, which has the id of its first item.
	prefixBytes = 64
)

// Notifies reports whether the changed webhook is declared.
func (o Options) Notifies() bool { return slices.Contains(o.Webhooks, webhooks.Changed) }

// QueueDDL returns the statements that give a table the columns that the changed webhook lacks. The
// present rows count as notified.
func QueueDDL(t Tables) (statements []string) {
	var alter string
	var addNotified []string
	switch t.Updates.Engine {
	case row.PostgreSQL, row.MySQL:
		alter = sqldialect.Of(t.Updates.Engine).ForUsers("ALTER TABLE " + sqltext.QuoteTable(t.Updates.Name))
		addNotified = []string{alter + " ADD COLUMN notified boolean NOT NULL DEFAULT true;", alter + " ALTER COLUMN notified SET DEFAULT false;"}
	case row.SQLite:
		table := sqltext.Quote(t.Updates.Name.Table)
		alter = "ALTER TABLE " + table
		addNotified = []string{alter + " ADD COLUMN notified boolean NOT NULL DEFAULT false;", "UPDATE " + table + " SET notified = true;"}
	default:
		panic(sqldialect.Unknown(t.Updates.Engine))
	}
	if t.Updates.Column(actorColumn) < 0 {
		statements = append(statements, alter+" ADD COLUMN actor text;")
	}
	if t.Updates.Column(notifiedColumn) >= 0 {
		return statements
	}
	statements = append(statements, addNotified...)
	return append(statements, QueueIndexDDL(t.Updates.Name, t.Updates.Engine, t.Identity()))
}

// QueueIndexDDL returns the statement that creates the index by which changed documents are found.
func QueueIndexDDL(table row.Name, engine row.Engine, identity []string) string {
	dialect := sqldialect.Of(engine)
	on := dialect.IndexOn(table, table.Table+"_changed")
	if dialect.NoPartialIndexes {
		return dialect.ForUsers("CREATE INDEX " + on + " (notified);")
	}
	return fmt.Sprintf("CREATE INDEX %s (%s) WHERE NOT notified;", on, quotedList(identity))
}

func (t Tables) checkQueue() error {
	u := t.Updates
	if missing := QueueDDL(t); len(missing) > 0 {
		return unfit("webhooks: changed needs the columns actor and notified in %s; run %s", u.Name, strings.Join(missing, " "))
	}
	actor, notified := u.Columns[u.Column(actorColumn)], u.Columns[u.Column(notifiedColumn)]
	isText := actor.Type.Kind == row.Text || actor.Type.Affinity == row.AffinityText
	if !isText || actor.NotNull || actor.Computed || slices.Contains(t.Identity(), actorColumn) {
		return unfit("webhooks: the column actor of %s must be text that may be NULL, and have no other use", u.Name)
	}
	if !notified.NotNull || notified.Computed || !sqldialect.Of(u.Engine).DynamicTypes && notified.Type.Kind != row.Bool {
		return unfit("webhooks: the column notified of %s must be boolean NOT NULL DEFAULT false", u.Name)
	}
	return nil
}

// selectUnnotifiedCounts selects the identity of each changed document, and its number of such
// rows.
func (l *layout) selectUnnotifiedCounts() feed.Select {
	list := exactList(l.compared)
	s := l.statement("SELECT ", list, ", count(*) FROM ", sqltext.QuoteTable(l.Updates.Name), " WHERE NOT notified GROUP BY ", list, " LIMIT ", strconv.Itoa(documentsPerScan))
	var columns []row.Column
	for _, name := range l.identity {
		columns = append(columns, l.Updates.Columns[l.Updates.Column(name)])
	}
	return l.selection(s, append(columns, l.computed("rows", row.Int))...)
}

// notification is one event, with the rows that it is about.
type notification struct {
	of     *changedDocument
	actors []string
	// rows has the id, the size and the start of the data of each.
	rows []row.Row
}

func (s *Service) readNotification(ctx context.Context, c *changedDocument) (*notification, error) {
	l := c.layout
	id := sqltext.Quote(l.idColumn().Name)
	q := l.statement("SELECT ", id, ", coalesce(length(data), 0), substr(data, 1, ", strconv.Itoa(prefixBytes), "), actor FROM ", sqltext.QuoteTable(l.Updates.Name), " WHERE NOT notified AND ")
	q.equals(l.compared, c.key)
	q.text(" ORDER BY ", id, " LIMIT ", strconv.Itoa(compactAtOnce))
	rows, err := s.read(ctx, l.selection(q, l.idColumn(), l.computed("size", row.Int), l.computed("prefix", row.Bytes), l.computed(actorColumn, row.Text)))
	n := &notification{of: c, actors: []string{}}
	for _, r := range rows {
		if actor := r[3].Text(); actor != "" && !slices.Contains(n.actors, actor) {
			if len(n.actors) == actorsPerEvent {
				continue
			}
			n.actors = append(n.actors, actor)
		}
		n.rows = append(n.rows, r)
	}
	slices.Sort(n.actors)
	return n, err
}

// markNotified takes the rows of a delivered event out of the queue. Those that a compaction has
// replaced meanwhile stay in it, and cause another event.
func (s *Service) markNotified(n *notification) error {
	ctx, leave, err := s.enterLoad(n.of.decl)
	if err != nil {
		return err
	}
	defer leave()
	d := &document{service: s, name: n.of.name, key: n.of.key}
	d.decl.Store(n.of.decl)
	byID := make(map[row.Value]row.Row, len(n.rows))
	for _, r := range n.rows {
		byID[r[0]] = r
	}
	// SQLite may have given the id of a compacted row to a newer edit.
	delivered := func(stored row.Row) bool {
		read, data := byID[stored[0]], stored[1].Text()
		return read[1].Int() == int64(len(data)) && strings.HasPrefix(data, read[2].Text())
	}
	for _, rows := range transactionsOf(n.rows, compactBytes) {
		if err := d.rewrite(ctx, n.of.layout, rows, delivered); err != nil {
			return err
		}
	}
	return nil
}

// claimPeriod is how long a node that has died can keep the others from sending an event.
const claimPeriod = 30 * time.Second

// claim reports whether this node sends an event. All nodes of a cluster find the same rows, and
// the first to append their key to a shared log wins. In doubt, the event is sent twice.
func (s *Service) claim(ctx context.Context, n *notification) bool {
	if s.cfg.Shared == nil {
		return true
	}
	subject := fmt.Sprint(sqltext.QuoteTable(n.of.layout.Updates.Name), keyText(n.of.key), n.rows[0][0], time.Now().Truncate(claimPeriod).Unix())
	sum := sha256.Sum256([]byte(subject))
	key := hex.EncodeToString(sum[:16])
	if key == n.of.claim {
		return true
	}
	appended, err := s.cfg.Shared.Append(ctx, "documents/changed/1", []byte(key), stream.AppendOptions{Key: key, Retain: stream.Retention{Age: 2 * claimPeriod}})
	if err == nil && appended.Duplicate {
		return false
	}
	n.of.claim = key
	return true
}
