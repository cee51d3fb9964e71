package nats

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/stream"
)

// Options configures a [Store].
type Options struct {
	// URL names the servers: nats://host:4222, or tls:// for TLS, and more of them after commas.
	// Parameters may follow: ?replicas=1 for the copies of the stream, max_bytes for its bound, and
	// credentials for a file with a JWT and its key.
	URL string
	// Prefix names the stream, and begins all subjects. Empty means "tidewire".
	Prefix string
	// Timeout is how long the servers may take for one call. Zero means 10 s.
	Timeout time.Duration
	// Now replaces the clock of the servers in tests.
	Now func() time.Time
	// Logger receives diagnostics. Nil means [slog.Default].
	Logger *slog.Logger
}

// ErrConfig means that the options are wrong, or that the servers are not fit.
var ErrConfig = errors.New("nats: configuration")

// Store keeps logs in a JetStream. It implements [stream.Store]. Its methods may be used
// concurrently, while [Store.Run] runs.
type Store struct {
	opts   Options
	target target
	ears   string // the servers that push: those of target
	log    *slog.Logger
	tails  stream.Tails

	connecting chan struct{} // has room for who connects, or looks at the stream
	link       atomic.Pointer[link]
	cuts       atomic.Int64 // how often the stream may have changed
	looked     atomic.Int64 // cuts when the stream was looked at; 0 before the first time
	seed       atomic.Pointer[seed]
	clock      atomic.Pointer[clock]
	witness    atomic.Pointer[witness]
	compare    chan struct{} // has an element if watchers may lack something

	running atomic.Bool
	life    context.Context // of the goroutines that append
	end     context.CancelFunc
	work    sync.WaitGroup

	mu    sync.Mutex // guards below
	ended bool
	logs  map[string]*log
	keys  int // in logs
}

var _ stream.Store = (*Store)(nil)

// target is what a URL says.
type target struct {
	servers     string
	credentials string
	replicas    int // 0: three in a cluster
	maxBytes    int64
}

// prefixPattern allows only names that a stream and a subject can have.
var prefixPattern = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)

// Check returns an error for options that cannot work. It connects to nothing.
func (o Options) Check() error {
	_, err := o.parse()
	return err
}

func (o Options) parse() (t target, err error) {
	if o.Prefix != "" && !prefixPattern.MatchString(o.Prefix) {
		return t, fmt.Errorf("%w: the prefix %q must have 1 to 64 letters, digits and any of _ -", ErrConfig, o.Prefix)
	}
	servers, query, _ := strings.Cut(o.URL, "?")
	for server := range strings.SplitSeq(servers, ",") {
		u, err := url.Parse(server)
		if err != nil {
			// The error has the URL, which may have a password.
			return t, fmt.Errorf("%w: URL: %w", ErrConfig, errors.Unwrap(err))
		}
		if u.Scheme != "nats" && u.Scheme != "tls" || u.Hostname() == "" {
			return t, fmt.Errorf("%w: URL: want nats://host:port or tls://host:port, and more of them after commas", ErrConfig)
		}
	}
	t.servers = servers
	params, err := url.ParseQuery(query)
	for name, values := range params {
		switch name {
		case "credentials":
			t.credentials = values[0]
		case "replicas":
			t.replicas, err = strconv.Atoi(values[0])
			if t.replicas < 1 || t.replicas > 5 {
				err = errors.New("replicas are 1 to 5")
			}
		case "max_bytes":
			t.maxBytes, err = strconv.ParseInt(values[0], 10, 64)
		default:
			err = fmt.Errorf("unknown parameter %q: want replicas, max_bytes or credentials", name)
		}
		if err != nil {
			break
		}
	}
	if err != nil {
		return t, fmt.Errorf("%w: URL: %w", ErrConfig, err)
	}
	return t, nil
}

// New checks the options. It connects to nothing: see [Store.Run].
func New(o Options) (*Store, error) {
	if o.Prefix == "" {
		o.Prefix = "tidewire"
	}
	if o.Timeout <= 0 {
		o.Timeout = 10 * time.Second
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	t, err := o.parse()
	if err != nil {
		return nil, err
	}
	s := &Store{
		opts: o, target: t, ears: t.servers, log: o.Logger, connecting: make(chan struct{}, 1), compare: make(chan struct{}, 1), logs: map[string]*log{},
	}
	s.cuts.Store(1)
	s.life, s.end = context.WithCancel(context.Background())
	s.tails.Store = s
	return s, nil
}

// String names the store for people.
func (s *Store) String() string { return "the stream " + s.opts.Prefix }

// Check connects, and makes the stream if there is none. An error of [ErrConfig] stays until
// somebody changes something.
func (s *Store) Check(ctx context.Context) error {
	_, err := s.Head(ctx, "check")
	return err
}

// Close closes the connection. Run must have returned before.
func (s *Store) Close() {
	s.stop()
	s.connecting <- struct{}{} // nobody connects any more
	if l := s.link.Load(); l != nil {
		l.close()
	}
}

// stop ends all appends.
func (s *Store) stop() {
	s.mu.Lock()
	s.ended = true
	s.mu.Unlock()
	s.end()
	s.work.Wait()
}

// Subjects of the stream are PREFIX.log.NAME, with the records of a log, PREFIX.keys.NAME, with
// lists of the keys of its appends, and PREFIX.log.$seed. What is added to the first and the last
// comes to all who listen to PREFIX.new.
func (s *Store) subject(kind, name string) string {
	return s.opts.Prefix + "." + kind + "." + strings.ReplaceAll(url.QueryEscape(name), ".", "%2E")
}

const seedToken = "$seed" // no name is escaped to it

// epoch is that of a log for all who use the store.
func (s *Store) epoch(r *record) string { return s.seed.Load().text + r.epoch }

// head is the place behind a record, without the beginning of the log.
func (s *Store) head(r *record) stream.Head {
	return stream.Head{Position: stream.Position{Offset: r.head(), Epoch: s.epoch(r)}}
}

// born is the epoch, without the seed, of a log that begins now. A log that is over is forgotten
// after a week or more, so a name never gets back the epoch of a log that it had.
func born(now int64) string { return strconv.FormatInt(now/week.Milliseconds(), 36) }

const week = 7 * 24 * time.Hour

func hash(text string) (k key) {
	sum := sha256.Sum256([]byte(text))
	copy(k[:], sum[:])
	return k
}

// Head implements [stream.Store].
func (s *Store) Head(ctx context.Context, name string) (stream.Head, error) {
	p, err := s.read(ctx, name, nil, 0)
	return p.Head, err
}

// Read implements [stream.Store].
func (s *Store) Read(ctx context.Context, name string, after stream.Position, limit int) (stream.Page, error) {
	return s.read(ctx, name, &after, limit)
}

// read reads the head of a log, and the entries behind a position if there is one.
func (s *Store) read(ctx context.Context, name string, after *stream.Position, limit int) (p stream.Page, err error) {
	if err := stream.CheckName(name); err != nil {
		return p, err
	}
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	for {
		l, last, err := s.last(ctx, name)
		if err != nil {
			return p, s.failed("reading", err)
		}
		if p.Head.First, err = l.oldest(ctx, s.subject("log", name), last, s.now(), last.retain); err != nil {
			return p, s.failed("reading", err)
		}
		p.Head.Position = s.head(last).Position
		if after == nil {
			return p, nil
		}
		if !p.Head.Continues(*after) {
			return p, stream.ErrGap
		}
		if after.Offset == p.Head.Offset || limit <= 0 {
			return p, nil
		}
		var missing uint64
		if p.Entries, missing, err = l.entries(ctx, s.subject("log", name), last, after.Offset, limit); err != nil {
			return stream.Page{}, s.failed("reading", err)
		}
		if missing == 0 {
			return p, nil
		}
		// Somebody has deleted entries. The log must say so.
		if err := s.trim(ctx, name, func(*link, *record) (uint64, error) { return missing, nil }); err != nil {
			return stream.Page{}, err
		}
	}
}

// Trim implements [stream.Store].
func (s *Store) Trim(ctx context.Context, name string, r stream.Retention) error {
	if err := stream.CheckName(name); err != nil {
		return err
	}
	return s.trim(ctx, name, func(l *link, last *record) (uint64, error) {
		kept := *last
		var err error
		for _, keep := range []retention{last.retain, retained(r)} {
			if kept.first, err = l.oldest(ctx, s.subject("log", name), &kept, s.now(), keep); err != nil {
				return 0, err
			}
		}
		return kept.first, nil
	})
}

// trim writes down that a log begins later.
func (s *Store) trim(ctx context.Context, name string, first func(*link, *record) (uint64, error)) error {
	return s.change(ctx, name, "trimming", func(l *link, last *record) (*record, error) {
		n, err := first(l, last)
		if err != nil || n <= last.first || last.seq == 0 {
			return nil, err
		}
		r := last.next(last.time)
		r.first = n
		return r, nil
	})
}

var _ stream.OffsetTrimmer = (*Store)(nil)

// TrimThrough implements [stream.OffsetTrimmer].
func (s *Store) TrimThrough(ctx context.Context, name string, through stream.Position) error {
	if err := stream.CheckName(name); err != nil {
		return err
	}
	return s.trim(ctx, name, func(_ *link, last *record) (uint64, error) {
		if !s.head(last).Reached(through) {
			return last.first, nil
		}
		return through.Offset + 1, nil
	})
}

// Reset implements [stream.Store].
func (s *Store) Reset(ctx context.Context, name string) error {
	if err := stream.CheckName(name); err != nil {
		return err
	}
	return s.change(ctx, name, "resetting", func(*link, *record) (*record, error) {
		return &record{epoch: stream.NewEpoch(), first: 1, mark: mark{time: s.now()}}, nil
	})
}

// change adds a record without entries to a log. f makes it from the newest one.
func (s *Store) change(ctx context.Context, name, what string, f func(*link, *record) (*record, error)) error {
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	for {
		l, last, err := s.last(ctx, name)
		if err != nil {
			return s.failed(what, err)
		}
		r, err := f(l, last)
		if err == nil && r != nil {
			_, err = s.put(ctx, l, name, last.seq, r)
		}
		if err == nil || !isConflict(err) {
			if err != nil {
				return s.failed(what, err)
			}
			return nil
		}
	}
}

// failed says what has failed.
func (s *Store) failed(what string, err error) error {
	if s.life.Err() != nil {
		return stream.ErrClosed
	}
	return fmt.Errorf("nats: %s: %w", what, err)
}

// Watch implements [stream.Store].
func (s *Store) Watch(name string, f func(epoch string, e stream.Entry)) (stop func(), err error) {
	if err := stream.CheckName(name); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(s.life, s.opts.Timeout)
	defer cancel()
	return s.tails.Watch(ctx, name, f)
}

// Append implements [stream.Store].
func (s *Store) Append(ctx context.Context, name string, data []byte, opts stream.AppendOptions) (stream.Appended, error) {
	if err := stream.Check(name, data, opts); err != nil {
		return stream.Appended{}, err
	}
	a, err := s.begin(ctx, name, data, opts)
	if err != nil {
		return stream.Appended{}, err
	}
	return s.await(ctx, name, a)
}

// begin queues an append.
func (s *Store) begin(ctx context.Context, name string, data []byte, opts stream.AppendOptions) (*adding, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	a := &adding{entry: entry{data: data, size: len(data)}, retain: retained(opts.Retain), opts: opts, done: make(chan struct{})}
	if opts.Key != "" {
		a.keyed, a.key = true, hash(opts.Key)
	}
	return a, s.enqueue(name, a)
}

// await returns the result of an append that has begun.
func (s *Store) await(ctx context.Context, name string, a *adding) (stream.Appended, error) {
	select {
	case <-a.done:
	case <-ctx.Done():
		s.takeBack(name, a)
		return stream.Appended{}, ctx.Err()
	}
	if a.err != nil {
		return a.result, a.err
	}
	return a.result, s.tails.Await(ctx, name, a.result.Position)
}
