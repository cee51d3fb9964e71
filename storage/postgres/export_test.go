package postgres

import (
	"context"
	"log/slog"

	"github.com/tidewire/tidewire/internal/db/feed"
)

// Stream takes messages of pgoutput without a server. Its database follows the table t (id int,
// body text) with the OID 1.
func Stream(sink feed.Sink, limit int) (take func([]byte) error) { return newStream(sink, limit).take }

func newStream(sink feed.Sink, limit int) *stream {
	d := &Database{opts: Options{MaxTransaction: limit}, log: slog.New(slog.DiscardHandler)}
	d.tables.put(&description{
		OID: 1, Schema: "public", Name: "t", Kind: "r", Persistence: "p", Identity: "f", Published: "all", Primary: []string{"id"},
		Columns: []column{{Name: "id", Type: 23, Mod: -1}, {Name: "body", Type: 25, Mod: -1}},
	})
	return &stream{d: d, sink: sink, relations: map[uint32]*source{}}
}

// Describing holds off all descriptions of tables, as one that is under way does.
func (d *Database) Describing() (release func()) {
	d.tables.describing <- struct{}{}
	return d.tables.release
}

// Fits reports whether a message can be handled without a server.
func Fits(payload []byte) bool {
	if len(payload) == 0 || payload[0] != 'R' {
		return true
	}
	m := message{s: string(payload[1:])}
	r, err := m.relation()
	return err != nil || r.oid != 1 || len(r.columns) == 2 && r.columns[0] == (relationColumn{"id", 23, -1, r.columns[0].key}) && r.columns[1] == (relationColumn{"body", 25, -1, r.columns[1].key})
}

// Widen returns the 64-bit transaction id for a 32-bit one.
func Widen(xid uint32, recent uint64) uint64 { return widen(xid, recent) }

// ParseFence reads a snapshot.
func ParseFence(s string) (feed.Fence, error) {
	f, err := parseFence(s)
	if err != nil {
		return nil, err
	}
	return f, nil
}

// XIDs is a set of transaction ids.
type XIDs struct{ set xidSet }

// Add adds an id.
func (x *XIDs) Add(xid uint64) { x.set.add(xid) }

// HiddenFrom returns an id that a snapshot does not see.
func (x *XIDs) HiddenFrom(f feed.Fence) (uint64, bool) { return x.set.hiddenFrom(f.(*fence)) }

// XIDSpan is how many ids back a transaction is remembered.
const XIDSpan = xidSpan

// RunBacklog runs the feed from where the slot is, and not from now.
func (d *Database) RunBacklog(ctx context.Context, sink feed.Sink) error {
	r := &runner{d: d, sink: sink, begun: true}
	return r.run(ctx, r.connection)
}

// SharedEntries returns the entries that a leader appends for messages of pgoutput.
func SharedEntries(messages ...[]byte) (entries [][]byte, err error) {
	l := &leader{d: &Database{opts: Options{MaxTransaction: 1000}}, relations: map[uint32][]byte{}, ignored: map[uint32]bool{}}
	for _, m := range messages {
		if err := l.forward(m); err != nil {
			return nil, err
		}
	}
	for c := l.next(); c != nil; c = l.next() {
		entries = append(entries, c.data)
	}
	return entries, nil
}

// TakeShared takes entries of a leader, as [Stream] takes messages.
func TakeShared(sink feed.Sink) (take func(entry []byte) error) {
	s := newStream(sink, 1000)
	s.shared = true
	f, part := &follower{}, []byte(nil)
	return func(entry []byte) error { return f.take(context.Background(), s, entry, &part) }
}
