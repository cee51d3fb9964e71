package pglog

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/db/connbudget"
	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/storage/postgres/internal/connpool"
	"github.com/tidewire/tidewire/stream"
)

// Options configures a [Store].
type Options struct {
	// URL names the database, in the form of libpq. It must not lead through a pooler that shares
	// sessions, because the store listens for notifications.
	URL string
	// Schema has the tables and functions. The store creates it, or fills an empty one.
	// Empty means "tidewire".
	Schema string
	// Durable makes appends survive a crash of the server. It must be the same for all who use a
	// schema.
	Durable bool
	// MaxWaiting bounds the appends that wait. Zero means 4096.
	MaxWaiting int
	// Reads is how many reads may run at once, as far as Connections has room. Zero means 4.
	Reads int
	// Connections bounds the connections of the store and of those beside it. It must be at least
	// 3, since one listens. Zero means Reads + 3.
	Connections int
	// Beside is a store with the same URL whose connections this one uses, and which has not been
	// used yet. Its Run listens for both, and its Close closes both. Nil means that this store has
	// connections of its own.
	Beside *Store
	// MaxBytes bounds the tables. Beyond it the largest logs lose their older half, and clients may
	// append nothing until there is room. Zero means 4 GiB.
	MaxBytes int64
	// Timeout is how long the server may take for one group or one read. Zero means 10 s.
	Timeout time.Duration
	// Now replaces the server's clock in tests.
	Now func() time.Time
	// Logger receives diagnostics. Nil means [slog.Default].
	Logger *slog.Logger
}

// errFull is for clients while the tables have more than [Options.MaxBytes].
var errFull = errors.New("pglog: the tables are full: they take nothing more from clients for now")

// ErrConfig means that the options are wrong, or that the server is not fit.
var ErrConfig = errors.New("pglog: configuration")

// Store keeps logs in PostgreSQL. It implements [stream.Store]. Its methods may be used
// concurrently, while [Store.Run] runs.
type Store struct {
	opts  Options
	log   *slog.Logger
	conns *connections
	reads connpool.Limit // leaves a connection to appends and heads
	tails stream.Tails
	in    chan []*pending
	asks  chan *ask

	closing chan struct{} // closed when Run ends
	running atomic.Bool
	full    atomic.Bool // the tables are larger than they may be
	stats   counters

	claimant chan struct{} // has an element while a call of Outbox has a claim
	claim    atomic.Pointer[outboxClaim]
}

var _ stream.Store = (*Store)(nil)

// schemaPattern allows only names that need no quotes.
var schemaPattern = regexp.MustCompile(`^[a-z_][a-z0-9_]{0,40}$`)

// Check returns an error for options that cannot work. It connects to nothing.
func (o Options) Check() error {
	if o.Schema != "" && !schemaPattern.MatchString(o.Schema) {
		return fmt.Errorf("%w: the schema %q must have at most 41 lower-case letters, digits and _, and not begin with a digit", ErrConfig, o.Schema)
	}
	if o.Schema == "public" || strings.HasPrefix(o.Schema, "pg_") {
		return fmt.Errorf("%w: the schema %q is reserved", ErrConfig, o.Schema)
	}
	if o.Connections > 0 && o.Connections < connbudget.LeastEngine {
		return fmt.Errorf("%w: Connections is %d, want at least %d", ErrConfig, o.Connections, connbudget.LeastEngine)
	}
	if _, err := pgconn.ParseConfig(dburl.Postgres(o.URL)); err != nil {
		return fmt.Errorf("%w: URL: %w", ErrConfig, err)
	}
	return nil
}

// New checks the options. It connects to nothing: see [Store.Run].
func New(o Options) (*Store, error) {
	if o.Schema == "" {
		o.Schema = "tidewire"
	}
	if o.MaxWaiting <= 0 {
		o.MaxWaiting = 4096
	}
	if o.Reads <= 0 {
		o.Reads = 4
	}
	if o.MaxBytes <= 0 {
		o.MaxBytes = 4 << 30
	}
	if o.Timeout <= 0 {
		o.Timeout = 10 * time.Second
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	if err := o.Check(); err != nil {
		return nil, err
	}
	s := &Store{
		opts: o, log: o.Logger, in: make(chan []*pending, o.MaxWaiting), asks: make(chan *ask, o.MaxWaiting),
		closing: make(chan struct{}), claimant: make(chan struct{}, 1),
	}
	var err error
	if o.Beside != nil {
		s.conns = o.Beside.conns
	} else {
		s.conns, err = newConnections(o)
	}
	if err == nil {
		err = s.conns.add(s)
	}
	if err != nil {
		return nil, err
	}
	s.reads = connpool.NewLimit(min(o.Reads, s.conns.size-1))
	s.tails.Store, s.tails.Rewound = s, s.renewEpochs
	return s, nil
}

// String names the store for people.
func (s *Store) String() string { return "the schema " + s.opts.Schema }

// Check connects, and creates what is missing in the database. An error of [ErrConfig] stays until
// somebody changes something.
func (s *Store) Check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	conn, err := s.conns.pool.Acquire(ctx)
	if err == nil {
		conn.Release()
	}
	return err
}

// Close closes the connections, also those on which a silent server owes an answer. Run must have
// returned before.
func (s *Store) Close() {
	if s.opts.Beside == nil {
		s.conns.end()
		s.conns.pool.Close()
	}
}

// sql names the schema in a statement.
func (s *Store) sql(q string) string { return strings.ReplaceAll(q, "tidewire", s.opts.Schema) }

// now is the time for a statement: NULL means that of the server.
func (s *Store) now() any {
	if s.opts.Now == nil {
		return nil
	}
	return s.opts.Now().UnixMicro()
}

// nowSQL is the time in statements that need one. Its argument is [Store.now].
func nowSQL(arg string) string {
	return "coalesce(" + arg + "::bigint, (extract(epoch FROM clock_timestamp()) * 1000000)::bigint)"
}

// pending is an append that waits.
type pending struct {
	ctx  context.Context
	name string
	data []byte
	opts stream.AppendOptions
	done chan struct{} // closed when the result is set

	result stream.Appended
	at     time.Time
	err    error
}

// Append implements [stream.Store].
func (s *Store) Append(ctx context.Context, name string, data []byte, opts stream.AppendOptions) (stream.Appended, error) {
	if err := stream.Check(name, data, opts); err != nil {
		return stream.Appended{}, err
	}
	p := &pending{ctx: ctx, name: name, data: data, opts: opts, done: make(chan struct{})}
	if err := s.enqueue(ctx, []*pending{p}); err != nil {
		return stream.Appended{}, err
	}
	return s.await(p)
}

// enqueue hands appends to the goroutine that writes. They count as one toward MaxWaiting.
func (s *Store) enqueue(ctx context.Context, appends []*pending) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if s.full.Load() && slices.ContainsFunc(appends, func(p *pending) bool { return p.opts.Client != "" }) {
		return errFull
	}
	select {
	case s.in <- appends:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-s.closing:
		return stream.ErrClosed
	}
}

// await returns the result of an append that is in the queue.
func (s *Store) await(p *pending) (stream.Appended, error) {
	select {
	case <-p.done:
	case <-p.ctx.Done():
		return stream.Appended{}, p.ctx.Err()
	case <-s.closing:
		return stream.Appended{}, stream.ErrClosed
	}
	if p.err != nil {
		return p.result, p.err
	}
	return p.result, s.tails.Await(p.ctx, p.name, p.result.Position)
}

// Bounds of a group.
const (
	groupEntries = 256
	groupBytes   = 4 << 20
)

// write appends what waits, until ctx ends.
func (s *Store) write(ctx context.Context) {
	var next []*pending
	for {
		if len(next) == 0 {
			select {
			case next = <-s.in:
			case <-ctx.Done():
				return
			}
		}
		g := newGroup()
		next = g.addAll(next)
		for len(next) == 0 && len(s.in) > 0 { // This is the only receiver.
			next = g.addAll(<-s.in)
		}
		s.commit(ctx, g)
	}
}

// group is what one transaction appends.
type group struct {
	entries []*pending
	bytes   int
	logs    map[string]int // the number of each log, from 1
	keyed   map[string]bool

	// The arguments of the function append.
	names               [][]byte
	counts, ages, sizes []int64
	which               []int32
	keys                []*[16]byte
	datas               [][]byte
	expected            []*int64
	expectedEpochs      []string
}

func newGroup() *group { return &group{logs: map[string]int{}, keyed: map[string]bool{}} }

// add reports whether an append goes into the group. One that does not fit begins the next: a group
// has one retention for each log, and each key once.
func (g *group) add(p *pending) bool {
	if p.err = p.ctx.Err(); p.err != nil { // its caller has gone
		close(p.done)
		return true
	}
	r := p.opts.Retain
	count, age, size := int64(max(r.Count, 0)), max(r.Age.Microseconds(), 0), max(r.Bytes, 0)
	w, known := g.logs[p.name]
	key := p.name + "\x00" + p.opts.Key
	switch {
	case len(g.entries) == batchEntries || len(g.entries) > 0 && g.bytes+len(p.data) > groupBytes,
		known && (g.counts[w-1] != count || g.ages[w-1] != age || g.sizes[w-1] != size),
		p.opts.Key != "" && g.keyed[key]:
		return false
	case !known:
		w = len(g.names) + 1
		g.logs[p.name] = w
		g.names = append(g.names, []byte(p.name))
		g.counts, g.ages, g.sizes = append(g.counts, count), append(g.ages, age), append(g.sizes, size)
	}
	var digest *[16]byte
	if p.opts.Key != "" {
		g.keyed[key] = true
		sum := sha256.Sum256([]byte(fmt.Sprintf("%d %s%s", len(p.name), p.name, p.opts.Key)))
		digest = (*[16]byte)(sum[:16])
	}
	var expected *int64
	epoch := ""
	if e := p.opts.Expect; e != nil {
		expected, epoch = new(int64(e.Offset)), e.Epoch
	}
	data := p.data
	if data == nil {
		data = []byte{}
	}
	g.entries = append(g.entries, p)
	g.bytes += len(p.data)
	g.which, g.keys, g.datas = append(g.which, int32(w)), append(g.keys, digest), append(g.datas, data)
	g.expected, g.expectedEpochs = append(g.expected, expected), append(g.expectedEpochs, epoch)
	return true
}

// Outcomes of the function append.
const (
	added = iota
	remembered
	moved
)

func (s *Store) commit(ctx context.Context, g *group) {
	if len(g.entries) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	sql := s.writing("SELECT * FROM tidewire.append($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11)")
	args := []any{s.now(), stream.KeyWindow.Microseconds(), g.names, g.counts, g.ages, g.sizes, g.which, g.keys, g.datas, g.expected, g.expectedEpochs}
	n := 0
	var offset, at int64
	var epoch string
	var outcome int
	err := s.eachRow(ctx, sql, args, []any{&epoch, &offset, &at, &outcome}, func() error {
		p := g.entries[n]
		n++
		p.result = stream.Appended{Position: stream.Position{Offset: uint64(offset), Epoch: epoch}, Duplicate: outcome == remembered}
		p.at = time.UnixMicro(at)
		if outcome == moved {
			p.err = stream.ErrMoved
		}
		return nil
	})
	if sqlState(err) == "25006" { // the server has become read-only
		s.conns.pool.Reset()
	}
	if err == nil && n < len(g.entries) {
		err = errors.New("a result is missing")
	}
	for _, p := range g.entries {
		switch {
		case err != nil:
			p.result, p.err = stream.Appended{}, fmt.Errorf("pglog: appending: %w", err)
		case p.err == nil && !p.result.Duplicate:
			s.tails.Own(p.name, p.result.Epoch, stream.Entry{Offset: p.result.Offset, Time: p.at, Data: p.data})
		}
		close(p.done)
	}
	s.stats.groups.Add(1)
	s.stats.appends.Add(uint64(n))
}

type counters struct{ groups, appends atomic.Uint64 }

// Head implements [stream.Store].
func (s *Store) Head(ctx context.Context, name string) (stream.Head, error) {
	if err := stream.CheckName(name); err != nil {
		return stream.Head{}, err
	}
	a := &ask{ctx: ctx, name: []byte(name), done: make(chan struct{})}
	select {
	case s.asks <- a:
	case <-ctx.Done():
		return stream.Head{}, ctx.Err()
	case <-s.closing:
		return stream.Head{}, stream.ErrClosed
	}
	select {
	case <-a.done:
		return a.head, a.err
	case <-ctx.Done():
		return stream.Head{}, ctx.Err()
	case <-s.closing:
		return stream.Head{}, stream.ErrClosed
	}
}

// ask is a question for the head of a log. When thousands of clients subscribe at once, one
// statement answers many.
type ask struct {
	ctx  context.Context
	name []byte
	done chan struct{} // closed when the answer is set

	head stream.Head
	err  error
}

// answer answers what is asked, until ctx ends.
func (s *Store) answer(ctx context.Context) {
	for {
		var asked []*ask
		select {
		case a := <-s.asks:
			asked = append(asked, a)
		case <-ctx.Done():
			return
		}
	more:
		for len(asked) < groupEntries {
			select {
			case a := <-s.asks:
				asked = append(asked, a)
			default:
				break more
			}
		}
		names := make([][]byte, len(asked))
		for i, a := range asked {
			names[i] = a.name
		}
		heads, err := s.heads(ctx, names)
		for i, a := range asked {
			if err != nil {
				a.err = fmt.Errorf("pglog: reading: %w", err)
			} else {
				a.head = heads[i]
			}
			close(a.done)
		}
	}
}

func (s *Store) heads(ctx context.Context, names [][]byte) ([]stream.Head, error) {
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	heads := make([]stream.Head, 0, len(names))
	var epoch string
	var offset, first int64
	err := s.eachRow(ctx, "SELECT * FROM tidewire.heads($1, "+nowSQL("$2")+")", []any{names, s.now()}, []any{&epoch, &offset, &first}, func() error {
		heads = append(heads, stream.Head{Position: stream.Position{Epoch: epoch, Offset: uint64(offset)}, First: uint64(first)})
		return nil
	})
	if err == nil && len(heads) < len(names) {
		err = errors.New("a result is missing")
	}
	return heads, err
}

// Read implements [stream.Store].
func (s *Store) Read(ctx context.Context, name string, after stream.Position, limit int) (stream.Page, error) {
	if err := stream.CheckName(name); err != nil {
		return stream.Page{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	for {
		p, err := s.read(ctx, name, after, limit)
		switch {
		case err != nil:
			return stream.Page{}, fmt.Errorf("pglog: reading: %w", err)
		case !p.Head.Continues(after):
			return stream.Page{Head: p.Head}, stream.ErrGap
		case limit <= 0 || after.Offset == p.Head.Offset || len(p.Entries) > 0 && p.Entries[0].Offset == after.Offset+1:
			return p, nil
		}
		// The log was trimmed or reset between the two statements.
	}
}

func (s *Store) read(ctx context.Context, name string, after stream.Position, limit int) (p stream.Page, err error) {
	from := int64(min(after.Offset, 1<<62)) // an offset behind the end may be anything
	sql := "SELECT * FROM tidewire.read($1, " + nowSQL("$2") + ", $3, $4, $5)"
	args := []any{[]byte(name), s.now(), from, max(limit, 0), int64(stream.MaxPageBytes)}
	var head, first int64
	var n, at *int64
	var data []byte
	err = s.eachRow(ctx, sql, args, []any{&p.Head.Epoch, &head, &first, &n, &at, &data}, func() error {
		if n != nil {
			p.Entries = append(p.Entries, stream.Entry{Offset: uint64(*n), Time: time.UnixMicro(*at), Data: data})
			data = nil // the next row gets memory of its own
		}
		return nil
	}, s.limitsOf(name)...)
	p.Head.Offset, p.Head.First = uint64(head), uint64(first)
	return p, err
}

// limitsOf returns the limits for reading a log. The logs of the cluster itself carry revocations
// and the shared change feed. They have few readers, who must not queue behind those of clients.
func (s *Store) limitsOf(name string) []connpool.Limit {
	if strings.HasPrefix(name, "cluster/") {
		return nil
	}
	return []connpool.Limit{s.reads}
}

// Trim implements [stream.Store].
func (s *Store) Trim(ctx context.Context, name string, r stream.Retention) error {
	if err := stream.CheckName(name); err != nil {
		return err
	}
	return s.change(ctx, "trimming", s.writing("SELECT tidewire.trim($1, "+nowSQL("$2")+", $3, $4, $5)"), []byte(name), s.now(),
		int64(max(r.Count, 0)), max(r.Age.Microseconds(), 0), max(r.Bytes, 0))
}

// Reset implements [stream.Store].
func (s *Store) Reset(ctx context.Context, name string) error {
	if err := stream.CheckName(name); err != nil {
		return err
	}
	return s.change(ctx, "resetting", s.writing("SELECT tidewire.reset($1, "+nowSQL("$2")+")"), []byte(name), s.now())
}

func (s *Store) change(ctx context.Context, what, sql string, args ...any) error {
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	err := s.conns.pool.Do(ctx, func(conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, s.sql(sql), args...)
		return err
	})
	if err != nil {
		return fmt.Errorf("pglog: %s: %w", what, err)
	}
	return nil
}

// Watch implements [stream.Store].
func (s *Store) Watch(name string, f func(epoch string, e stream.Entry)) (stop func(), err error) {
	if err := stream.CheckName(name); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.opts.Timeout)
	defer cancel()
	return s.tails.Watch(ctx, name, f)
}
