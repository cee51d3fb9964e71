package sqlite

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/tidewire/tidewire/stream"
)

// StreamOptions configures a [Stream]. The zero value is ready to use.
type StreamOptions struct {
	// Now is the clock. Nil means [time.Now].
	Now func() time.Time
	// Logger receives failures that fail no append. Nil means [slog.Default].
	Logger *slog.Logger
	// MaxWaiting bounds the appends that wait for a commit. Beyond it, Append blocks. Zero means
	// 4096.
	MaxWaiting int
	// MaxBatchBytes bounds one commit, counting the data and 1 KiB for each append. Zero means 4
	// MiB.
	MaxBatchBytes int
	// MaxBytes bounds the file, apart from the records of row guards. Beyond it the largest logs
	// lose their oldest entries, so small logs keep theirs. Zero means 4 GiB.
	MaxBytes int64
	// Readers is how many reads run at once, each on its own connection. Zero means 4.
	Readers int
	// BusyTimeout is how long to wait for another program that writes to the file. Zero means 5 s.
	BusyTimeout time.Duration
}

// Stream keeps logs in a file. It implements [stream.Store]. Its methods may be used concurrently.
type Stream struct {
	now      func() time.Time
	logger   *slog.Logger
	maxBatch int

	lock    *conn
	writer  *writer       // used by the goroutine that has the turn
	origin  *origin       // likewise
	warned  time.Time     // likewise
	turn    chan struct{} // full while a goroutine has the turn; after Close for ever
	readers chan *reader  // idle readers
	slots   chan struct{} // one for each append under way
	closing chan struct{} // closed by Close
	close   func() error

	mu     sync.Mutex // guards below
	closed bool
	queue  []*pending // in the order of arrival

	// watching is held while watchers are called, so that none is called after its stop has
	// returned.
	watching sync.Mutex
	watchers map[string][]*watcher
}

var _ stream.Store = (*Stream)(nil)

// pending is an append that waits for its commit.
type pending struct {
	name string
	data []byte
	opts stream.AppendOptions
	done chan struct{} // closed when the result is set

	result stream.Appended
	err    error
}

type watcher struct {
	f func(epoch string, e stream.Entry)
}

// CheckStream reports whether [OpenStream] could open or create a file, as far as one can tell
// without doing so. It changes nothing, and another process may have the file open.
func CheckStream(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		if err := checkRoom(path); err != nil {
			return fmt.Errorf("sqlite: %w", err)
		}
		return nil
	} else if err != nil {
		return fmt.Errorf("sqlite: %w", err)
	}
	defer func() { _ = f.Close() }()
	// https://www.sqlite.org/fileformat.html#the_database_header
	header := make([]byte, 72)
	if err := checkRoom(path); err != nil {
		return fmt.Errorf("sqlite: %w", err)
	} else if _, err := io.ReadFull(f, header); errors.Is(err, io.EOF) {
		return nil // the file is empty
	} else if err != nil || !bytes.HasPrefix(header, []byte("SQLite format 3\x00")) {
		return fmt.Errorf("sqlite: %s: file is not a database", path)
	}
	version, application := binary.BigEndian.Uint32(header[60:]), binary.BigEndian.Uint32(header[68:])
	if version == 0 && application == 0 { // of a new file, they may still be in the write-ahead log
		return nil
	}
	if err := checkVersion(int64(application), int64(version)); err != nil {
		return fmt.Errorf("sqlite: %s: %w", path, err)
	}
	return nil
}

// checkRoom writes a file beside path, as SQLite does, and deletes it.
func checkRoom(path string) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".tidewire-*")
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, minRoom))
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrDisk, err)
	}
	return errors.Join(err, f.Close(), os.Remove(f.Name()))
}

// OpenStream opens a file, or creates it.
func OpenStream(path string, opts StreamOptions) (*Stream, error) {
	s, err := openStream(path, opts)
	if err == nil {
		return s, nil
	}
	// SQLite calls a full disk an I/O error.
	if full := checkRoom(path); errors.Is(full, ErrDisk) && !errors.Is(err, ErrInUse) {
		err = full
	}
	return nil, fmt.Errorf("sqlite: opening %s: %w", path, err)
}

func openStream(path string, opts StreamOptions) (*Stream, error) {
	if opts.Now == nil {
		opts.Now = time.Now
	}
	if opts.Logger == nil {
		opts.Logger = slog.Default()
	}
	for _, o := range []struct {
		value *int
		zero  int
	}{{&opts.MaxWaiting, 4096}, {&opts.MaxBatchBytes, 4 << 20}, {&opts.Readers, 4}} {
		if *o.value <= 0 {
			*o.value = o.zero
		}
	}
	if opts.MaxBytes <= 0 {
		opts.MaxBytes = defaultMaxBytes
	}
	if opts.BusyTimeout <= 0 {
		opts.BusyTimeout = 5 * time.Second
	}
	s := &Stream{
		now: opts.Now, logger: opts.Logger, maxBatch: opts.MaxBatchBytes,
		turn:     make(chan struct{}, 1),
		readers:  make(chan *reader, opts.Readers),
		slots:    make(chan struct{}, opts.MaxWaiting),
		closing:  make(chan struct{}),
		watchers: map[string][]*watcher{},
	}
	db, lock, file, err := open(path, opts.BusyTimeout)
	if err != nil {
		return nil, err
	}
	s.lock = lock
	if s.writer, err = newWriter(db); err == nil {
		s.writer.maxBytes = opts.MaxBytes
		s.writer.pageSize, err = db.number("PRAGMA page_size")
	}
	if err == nil {
		s.origin, err = openOrigin(s.writer, file)
	}
	for err == nil && len(s.readers) < opts.Readers {
		var r *reader
		if r, err = newReader(file, opts.BusyTimeout); err == nil {
			s.readers <- r
		}
	}
	s.close = sync.OnceValue(s.closeOnce)
	if err != nil {
		opts.Readers = len(s.readers)
		return nil, errors.Join(err, s.release(opts.Readers))
	}
	return s, nil
}

// Close closes the store. It waits for the commit and the reads in progress. Appends whose commit
// has not begun fail with [stream.ErrClosed].
func (s *Stream) Close() error { return s.close() }

func (s *Stream) closeOnce() error {
	close(s.closing)
	s.turn <- struct{}{}
	s.mu.Lock()
	s.closed = true
	queue := s.queue
	s.queue = nil
	s.mu.Unlock()
	for _, p := range queue {
		p.err = stream.ErrClosed
		close(p.done)
	}
	if err := s.release(cap(s.readers)); err != nil {
		return fmt.Errorf("sqlite: closing: %w", err)
	}
	return nil
}

// release closes the connections. That of the writer is the last, so that it leaves the write-ahead
// log empty.
func (s *Stream) release(readers int) error {
	var errs []error
	for range readers {
		errs = append(errs, (<-s.readers).Close())
	}
	return errors.Join(append(errs, s.writer.Close(), s.origin.close(), s.lock.Close())...)
}

// Append implements [stream.Store].
func (s *Stream) Append(ctx context.Context, name string, data []byte, opts stream.AppendOptions) (stream.Appended, error) {
	if err := stream.Check(name, data, opts); err != nil {
		return stream.Appended{}, err
	}
	p := &pending{name: name, data: data, opts: opts, done: make(chan struct{})}
	if err := s.commitAll(ctx, p); err != nil {
		return stream.Appended{}, err
	}
	return p.result, p.err
}

// commitAll queues appends and waits for their results. After an error, only those that are done
// have one.
func (s *Stream) commitAll(ctx context.Context, appends ...*pending) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	case <-ctx.Done():
		return ctx.Err()
	case <-s.closing:
		return stream.ErrClosed
	}
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return stream.ErrClosed
	}
	s.queue = append(s.queue, appends...)
	s.mu.Unlock()
	for {
		select {
		case <-appends[len(appends)-1].done: // Appends are done in the order of the queue.
			return nil
		case s.turn <- struct{}{}:
			s.lead()
		case <-ctx.Done():
			s.takeBack(appends)
			return ctx.Err()
		}
	}
}

// takeBack removes what is still queued of some appends, which is a run that ends with the last.
func (s *Stream) takeBack(appends []*pending) {
	s.mu.Lock()
	defer s.mu.Unlock()
	end := slices.Index(s.queue, appends[len(appends)-1]) + 1
	s.queue = slices.Delete(s.queue, max(0, end-len(appends)), end)
}

// lead commits waiting appends, as many as fit, and gives the turn back.
func (s *Stream) lead() {
	defer func() { <-s.turn }()
	if s.commit() {
		s.checkpoint()
	}
	if s.writer.lost && s.now().Sub(s.warned) >= warnFull {
		s.warned = s.now()
		s.logger.Warn("sqlite: the file is full; evicting the oldest entries of the largest logs", "bytes", s.writer.maxBytes)
	}
	s.writer.lost = false
}

// commit reports whether there was anything to commit.
func (s *Stream) commit() bool {
	batch := s.take()
	// A watcher may panic, in the goroutine of any append. The other appends must still get their
	// results.
	defer func() {
		for _, p := range batch {
			close(p.done)
		}
		clear(batch)
	}()
	if len(batch) == 0 {
		return false
	}
	now := s.now().UnixNano()
	err := s.writer.transaction(func() error {
		if err := s.origin.advance(); err != nil {
			return err
		}
		return s.writer.appendAll(batch, now)
	})
	if err != nil {
		err = fmt.Errorf("sqlite: appending: %w", err)
		for _, p := range batch {
			p.result, p.err = stream.Appended{}, err
		}
		return true
	}
	if err := s.origin.committed(); err != nil {
		s.logger.Warn("sqlite: the marker file was not written; a restore may go unnoticed", "error", err)
	}
	s.notify(batch, time.Unix(0, now))
	return true
}

// take removes the oldest appends from the queue, at least one.
func (s *Stream) take() []*pending {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, bytes := 0, 0
	for n < len(s.queue) && (n == 0 || bytes < s.maxBatch) {
		bytes += len(s.queue[n].data) + 1024
		n++
	}
	batch := append(s.writer.batch[:0], s.queue[:n]...)
	s.writer.batch = batch
	s.queue = slices.Delete(s.queue, 0, n)
	return batch
}

func (s *Stream) notify(batch []*pending, now time.Time) {
	s.watching.Lock()
	defer s.watching.Unlock()
	if len(s.watchers) == 0 {
		return
	}
	for _, p := range batch {
		if p.result.Duplicate || p.err != nil {
			continue
		}
		for _, w := range s.watchers[p.name] {
			w.f(p.result.Epoch, stream.Entry{Offset: p.result.Offset, Time: now, Data: p.data})
		}
	}
}

// Watch implements [stream.Store].
func (s *Stream) Watch(name string, f func(epoch string, e stream.Entry)) (stop func(), err error) {
	if err := stream.CheckName(name); err != nil {
		return nil, err
	}
	select {
	case <-s.closing:
		return nil, stream.ErrClosed
	default:
	}
	w := &watcher{f}
	s.watching.Lock()
	defer s.watching.Unlock()
	s.watchers[name] = append(s.watchers[name], w)
	return sync.OnceFunc(func() {
		s.watching.Lock()
		defer s.watching.Unlock()
		rest := slices.DeleteFunc(s.watchers[name], func(o *watcher) bool { return o == w })
		if s.watchers[name] = rest; len(rest) == 0 {
			delete(s.watchers, name)
		}
	}), nil
}

// Head implements [stream.Store].
func (s *Stream) Head(ctx context.Context, name string) (stream.Head, error) {
	p, err := s.Read(ctx, name, stream.Position{}, 0)
	if errors.Is(err, stream.ErrGap) { // the log begins later
		err = nil
	}
	return p.Head, err
}

// Read implements [stream.Store].
func (s *Stream) Read(ctx context.Context, name string, after stream.Position, limit int) (stream.Page, error) {
	if err := stream.CheckName(name); err != nil {
		return stream.Page{}, err
	}
	if err := ctx.Err(); err != nil {
		return stream.Page{}, err
	}
	select { // an idle reader may still be available after Close
	case <-s.closing:
		return stream.Page{}, stream.ErrClosed
	default:
	}
	select {
	case r := <-s.readers:
		defer func() { s.readers <- r }()
		p, err := r.read(ctx, name, after, limit, s.now().UnixNano())
		if err != nil && !errors.Is(err, stream.ErrGap) && ctx.Err() == nil {
			err = fmt.Errorf("sqlite: reading: %w", err)
		}
		return p, err
	case <-ctx.Done():
		return stream.Page{}, ctx.Err()
	case <-s.closing:
		return stream.Page{}, stream.ErrClosed
	}
}

// Trim implements [stream.Store].
func (s *Stream) Trim(ctx context.Context, name string, r stream.Retention) error {
	if err := stream.CheckName(name); err != nil {
		return err
	}
	return s.change(ctx, "trimming", func(now int64) error { return s.writer.trimLog(name, r, now) })
}

var _ stream.OffsetTrimmer = (*Stream)(nil)

// TrimThrough implements [stream.OffsetTrimmer].
func (s *Stream) TrimThrough(ctx context.Context, name string, through stream.Position) error {
	if err := stream.CheckName(name); err != nil {
		return err
	}
	return s.change(ctx, "trimming", func(now int64) error { return s.writer.trimThrough(name, through, now) })
}

// Reset implements [stream.Store].
func (s *Stream) Reset(ctx context.Context, name string) error {
	if err := stream.CheckName(name); err != nil {
		return err
	}
	return s.change(ctx, "resetting", func(now int64) error { return s.writer.resetLog(name, now) })
}

// Sweep deletes expired entries and keys in one short transaction. It reports whether there are
// more: then call it again.
func (s *Stream) Sweep(ctx context.Context) (more bool, err error) {
	err = s.change(ctx, "sweeping", func(now int64) (err error) {
		more, err = s.writer.sweep(now)
		return err
	})
	return more && err == nil, err
}

// change runs f in its own transaction.
func (s *Stream) change(ctx context.Context, what string, f func(now int64) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return ctx.Err()
	case <-s.closing:
		return stream.ErrClosed
	}
	if err := s.writer.transaction(func() error { return f(s.now().UnixNano()) }); err != nil {
		return fmt.Errorf("sqlite: %s: %w", what, err)
	}
	s.checkpoint()
	return nil
}

// checkpoint moves the write-ahead log into the database when it has grown. A failure is only
// logged, because the entries are durable in any case.
func (s *Stream) checkpoint() {
	if !s.writer.full() {
		return
	}
	if s.writer.starved() {
		// If reads overlap all the time, the log can never begin anew. So stop all reads for a
		// moment.
		for range cap(s.readers) {
			r := <-s.readers
			defer func() { s.readers <- r }()
		}
	}
	if err := s.writer.checkpoint(); err != nil {
		s.logger.Warn("sqlite: the write-ahead log was not checkpointed", "error", err)
	}
}
