package nats

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/stream"
)

// link is a connection to a server, which connects again by itself, and what is in the stream.
type link struct {
	conn   *nats.Conn
	ears   *nats.Conn // for the pushes
	js     jetstream.JetStream
	name   string        // of the stream
	answer time.Duration // how long one request may take
}

// seed begins the epochs of all logs. Another one means that the stream may have lost entries.
type seed struct{ text string }

// clock is the time of a server, and when it was told.
type clock struct{ server, at time.Time }

// witness is the newest record that this store has added. If it is gone, the stream has lost it.
type witness struct {
	subject string
	seq     uint64
	sum     uint64
}

var sums = maphash.MakeSeed()

// now is the time of the servers in milliseconds.
func (s *Store) now() int64 {
	if s.opts.Now != nil {
		return s.opts.Now().UnixMilli()
	}
	c := s.clock.Load()
	return c.server.Add(time.Since(c.at)).UnixMilli()
}

// connect returns a connection to servers whose stream was looked at since they were away.
func (s *Store) connect(ctx context.Context) (*link, error) {
	if l := s.link.Load(); l != nil && s.looked.Load() == s.cuts.Load() {
		return l, nil
	}
	select {
	case s.connecting <- struct{}{}:
		defer func() { <-s.connecting }()
	case <-s.life.Done():
		return nil, stream.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if s.life.Err() != nil {
		return nil, stream.ErrClosed
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.life, cancel)()
	l := s.link.Load()
	if l == nil {
		var err error
		if l, err = s.dial(ctx); err != nil {
			return nil, err
		}
		s.link.Store(l)
	}
	for {
		cuts := s.cuts.Load()
		if s.looked.Load() == cuts {
			return l, nil
		}
		if err := s.look(ctx, l); err != nil {
			return nil, err
		}
		s.looked.Store(cuts)
	}
}

// changed makes the next call look at the stream again.
func (s *Store) changed() {
	s.cuts.Add(1)
	s.hurry()
}

// hurry has the watched logs compared with the stream.
func (s *Store) hurry() {
	select {
	case s.compare <- struct{}{}:
	default:
	}
}

type dialer struct {
	ctx context.Context
	net.Dialer
}

func (d dialer) Dial(network, addr string) (net.Conn, error) {
	return d.DialContext(d.ctx, network, addr)
}

// dial connects to the servers, once for requests and once for pushes. So a flood of pushes delays
// no answer.
func (s *Store) dial(ctx context.Context) (*link, error) {
	conn, err := s.dialOne(s.target.servers, "tidewire", nats.ReconnectHandler(func(*nats.Conn) {
		s.log.Info("cluster engine connected", "prefix", s.opts.Prefix)
		s.changed()
	}), nats.DisconnectErrHandler(func(_ *nats.Conn, err error) {
		if s.life.Err() == nil {
			s.log.Warn("cluster engine unavailable", "error", err)
		}
		s.cuts.Add(1)
	}))
	if err != nil {
		return nil, err
	}
	js, err := jetstream.New(conn)
	if err != nil {
		conn.Close()
		return nil, err
	}
	ears, err := s.dialOne(s.ears, "tidewire pushes", nats.ReconnectHandler(func(*nats.Conn) { s.hurry() }))
	if err != nil {
		conn.Close()
		return nil, err
	}
	l := &link{conn: conn, ears: ears, js: js, name: s.opts.Prefix, answer: s.opts.Timeout / 4}
	if err := s.listen(ctx, ears); err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

func (l *link) close() {
	l.ears.Close()
	l.conn.Close()
}

func (s *Store) dialOne(servers, name string, more ...nats.Option) (*nats.Conn, error) {
	patience := s.opts.Timeout / time.Duration(2*(1+strings.Count(servers, ",")))
	again := backoff.Backoff{Initial: 50 * time.Millisecond, Max: 2 * time.Second, Jitter: true}
	if s.target.credentials != "" {
		more = append(more, nats.UserCredentials(s.target.credentials))
	}
	conn, err := nats.Connect(servers, append(more,
		nats.Name(name), nats.Timeout(patience), nats.SetCustomDialer(dialer{s.life, net.Dialer{Timeout: patience}}),
		nats.MaxReconnects(-1), nats.CustomReconnectDelay(again.Delay), nats.IgnoreAuthErrorAbort(),
		nats.NoCallbacksAfterClientClose(),
		nats.ReconnectBufSize(-1), // what cannot be sent is refused
		nats.PingInterval(s.opts.Timeout/4), nats.MaxPingsOutstanding(2),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
			if errors.Is(err, nats.ErrSlowConsumer) {
				s.hurry()
			}
		}),
	)...)
	if err != nil {
		return nil, refused(withoutURL(err))
	}
	return conn, nil
}

// withoutURL removes a URL, which may have a password, from an error.
func withoutURL(err error) error {
	var bad *url.Error
	if errors.As(err, &bad) {
		return bad.Err
	}
	return err
}

// Pushes that wait for their watchers are at most so many, with so many bytes. Others are read.
const (
	maxPushes     = 1 << 16
	maxPushedSize = 64 << 20
)

// listen subscribes to what is new in all logs.
func (s *Store) listen(ctx context.Context, conn *nats.Conn) error {
	sub, err := conn.Subscribe(s.opts.Prefix+".new.*", s.heard)
	if err == nil {
		err = sub.SetPendingLimits(maxPushes, maxPushedSize)
	}
	if err == nil {
		err = conn.FlushWithContext(ctx)
	}
	if err == nil && errors.Is(conn.LastError(), nats.ErrPermissionViolation) {
		err = refused(conn.LastError())
	}
	return err
}

// heard takes a message that was added to the stream.
func (s *Store) heard(m *nats.Msg) {
	token := strings.TrimPrefix(m.Subject, s.opts.Prefix+".new.")
	known := s.seed.Load()
	if token == seedToken {
		if known != nil && known.text != string(m.Data) {
			s.changed()
		}
		return
	}
	name, err := url.QueryUnescape(token)
	if err != nil || known == nil {
		return
	}
	seq, err := strconv.ParseUint(m.Header.Get(jetstream.SequenceHeader), 10, 64)
	if err != nil {
		return
	}
	r, err := decode(seq, m.Data)
	if err != nil {
		return
	}
	s.overhear(name, r)
	if len(r.entries) == 0 {
		s.tails.Check(name, s.head(r))
	}
	epoch := s.epoch(r)
	for i, e := range r.entries {
		s.tails.Push(name, epoch, r.entry(i, e))
	}
}

func (r *record) entry(i int, e entry) stream.Entry {
	return stream.Entry{Offset: r.offset + uint64(i) + 1, Time: time.UnixMilli(r.time), Data: e.data}
}

// look looks at the stream, and makes it if it is not there. It learns the time of the servers.
func (s *Store) look(ctx context.Context, l *link) error {
	var asked time.Time
	var str jetstream.Stream
	if err := l.ask(ctx, func(ctx context.Context) (err error) {
		for {
			asked = time.Now()
			if str, err = l.js.Stream(ctx, l.name); !errors.Is(err, jetstream.ErrStreamNotFound) {
				return err
			}
			if err := s.create(ctx, l); err != nil {
				return err
			}
			select { // some servers of a cluster hear of it later
			case <-time.After(10 * time.Millisecond):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}); err != nil {
		return l.explain(err)
	}
	info := str.CachedInfo()
	if f := misfit(info.Config, s.config()); f != nil {
		return fmt.Errorf("%w: %s: %s", ErrConfig, f.What, f.Fix)
	}
	took := time.Since(asked)
	s.clock.Store(&clock{info.TimeStamp, asked.Add(took / 2)})
	lost, err := l.lacks(ctx, s.witness.Load())
	if err != nil {
		return err
	}
	return s.sow(ctx, l, lost)
}

func (s *Store) config() jetstream.StreamConfig {
	p := s.opts.Prefix
	size := s.target.maxBytes
	if size <= 0 {
		size = -1
	}
	return jetstream.StreamConfig{
		Name: p, Description: "What the nodes of a Tidewire cluster share", Subjects: []string{p + ".log.*", p + ".keys.*"},
		Storage: jetstream.FileStorage, Replicas: s.target.replicas, MaxBytes: size,
		// A full stream refuses what is new: the end of another log must not go.
		Discard:   jetstream.DiscardNew,
		RePublish: &jetstream.RePublish{Source: p + ".log.*", Destination: p + ".new.{{wildcard(1)}}"},
		// Duplicates are found by the records.
		Duplicates: 100 * time.Millisecond, AllowDirect: true, AllowRollup: true, AllowMsgTTL: true,
	}
}

// create makes the stream, with three copies if the servers are a cluster.
func (s *Store) create(ctx context.Context, l *link) error {
	c := s.config()
	if c.Replicas == 0 {
		c.Replicas = 1
		if l.conn.ConnectedClusterName() != "" {
			c.Replicas = 3
		}
	}
	_, err := l.js.CreateStream(ctx, c)
	if errors.Is(err, jetstream.ErrStreamNameAlreadyInUse) { // another node has made it a moment ago
		return nil
	} else if err == nil {
		s.log.Info("stream created", "name", c.Name, "replicas", c.Replicas)
	}
	return err
}

// sow reads the seed of the epochs. It makes one if there is none, and another if the stream has
// lost something and nobody has made one since.
func (s *Store) sow(ctx context.Context, l *link, lost bool) error {
	subject := l.name + ".log." + seedToken
	for {
		m, err := l.get(ctx, getRequest{LastFor: subject})
		if err != nil {
			return err
		}
		known := s.seed.Load()
		if m != nil && (!lost || known == nil || known.text != string(m.Data)) {
			if known == nil || known.text != string(m.Data) {
				s.seed.Store(&seed{string(m.Data)})
				s.witness.Store(nil)
				s.hurry()
			}
			return nil
		}
		var after uint64
		if m != nil {
			after = m.Seq
		}
		if lost {
			s.log.Warn("stream lost messages; starting a new epoch for all logs", "name", l.name)
		}
		_, err = l.publish(ctx, &nats.Msg{Subject: subject, Data: []byte(stream.NewEpoch()[:6])}, jetstream.WithExpectLastSequencePerSubject(after))
		if err != nil && !isConflict(err) {
			return err
		}
		lost = lost && err != nil
	}
}

// lacks reports whether the stream has lost a record.
func (l *link) lacks(ctx context.Context, w *witness) (bool, error) {
	if w == nil {
		return false, nil
	}
	m, err := l.get(ctx, getRequest{Seq: w.seq, NextFor: w.subject})
	if err != nil || m == nil {
		return err == nil, err
	}
	// A record that was trimmed has others behind it.
	return m.Seq == w.seq && maphash.Bytes(sums, m.Data) != w.sum, nil
}

// errNoStream means that the stream is gone, or that its servers are about to choose a leader.
var errNoStream = errors.New("the stream does not respond")

// put adds a record behind another one, which is the newest.
func (s *Store) put(ctx context.Context, l *link, name string, after uint64, r *record) (uint64, error) {
	m := &nats.Msg{Subject: s.subject("log", name), Data: r.encode(), Header: nats.Header{}}
	if limit := l.conn.MaxPayload(); int64(len(m.Data)+headerBytes) > limit {
		return 0, fmt.Errorf("%w: with what belongs to it an entry has %d bytes, and max_payload of the server is %d", stream.ErrInvalid, len(m.Data)+headerBytes, limit)
	}
	if r.number == 0 { // there is nothing before it
		m.Header.Set(jetstream.MsgRollup, jetstream.MsgRollupSubject)
	}
	if r.retain.age > 0 || len(r.entries) == 0 && r.number == 0 {
		life := 2*time.Duration(r.retain.age)*time.Millisecond + week
		m.Header.Set(jetstream.MsgTTLHeader, strconv.Itoa(int(life.Seconds()))+"s")
	}
	seq, err := l.publish(ctx, m, jetstream.WithExpectLastSequencePerSubject(after))
	switch {
	case err == nil:
		s.witness.Store(&witness{m.Subject, seq, maphash.Bytes(sums, m.Data)})
	case errors.Is(err, errNoStream):
		s.changed()
	}
	return seq, err
}

// headerBytes is more than the headers of a record have.
const headerBytes = 256

// publish adds a message, and returns its sequence.
func (l *link) publish(ctx context.Context, m *nats.Msg, expect ...jetstream.PublishOpt) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, l.answer)
	defer cancel()
	ack, err := l.js.PublishMsg(ctx, m, append(expect, jetstream.WithRetryAttempts(0))...)
	if errors.Is(err, jetstream.ErrNoStreamResponse) {
		return 0, errNoStream
	} else if err != nil {
		return 0, l.explain(err)
	}
	return ack.Sequence, nil
}

func isConflict(err error) bool {
	return isAny(err, jetstream.JSErrCodeStreamWrongLastSequence, jetstream.JSErrCodeStreamWrongLastSequenceConstant)
}

// isFull reports whether a stream has refused a message because there is no room.
func isFull(err error) bool { return isAny(err, noResources, noStorage, storeFailed) }

func isAny(err error, codes ...jetstream.ErrorCode) bool {
	var e *jetstream.APIError
	return errors.As(err, &e) && slices.Contains(codes, e.ErrorCode)
}

// getRequest asks for messages of a subject: the last one, or those from a sequence on.
type getRequest struct {
	Seq      uint64 `json:"seq,omitempty"`
	LastFor  string `json:"last_by_subj,omitempty"`
	NextFor  string `json:"next_by_subj,omitempty"`
	Batch    int    `json:"batch,omitempty"`
	MaxBytes int    `json:"max_bytes,omitempty"`
}

type message struct {
	Seq  uint64 `json:"seq"`
	Data []byte `json:"data"`
}

// get returns a message, or nil. The leader of the stream answers, so it knows all that was added.
func (l *link) get(ctx context.Context, r getRequest) (*message, error) {
	body, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	var m *nats.Msg
	if err := l.ask(ctx, func(ctx context.Context) (err error) {
		m, err = l.conn.RequestWithContext(ctx, "$JS.API.STREAM.MSG.GET."+l.name, body)
		return err
	}); errors.Is(err, nats.ErrNoResponders) {
		return nil, errNoStream
	} else if err != nil {
		return nil, l.explain(err)
	}
	var answer struct {
		Error   *jetstream.APIError
		Message *message
	}
	if err := json.Unmarshal(m.Data, &answer); err != nil {
		return nil, err
	}
	switch e := answer.Error; {
	case e == nil:
		return answer.Message, nil
	case e.ErrorCode == jetstream.JSErrCodeMessageNotFound:
		return nil, nil
	case e.ErrorCode == jetstream.JSErrCodeStreamNotFound:
		return nil, errNoStream
	default:
		return nil, l.explain(e)
	}
}

// ask repeats a request that nobody answers, as servers do while they choose a leader. It must be
// one that may be done twice.
func (l *link) ask(ctx context.Context, request func(context.Context) error) error {
	for {
		try, cancel := context.WithTimeout(ctx, l.answer)
		err := request(try)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
	}
}

// scan gives the messages of a subject between two sequences to f, until it returns false.
func (l *link) scan(ctx context.Context, subject string, from, to uint64, f func(message) (bool, error)) error {
	for from <= to {
		some, err := l.some(ctx, subject, from)
		if err != nil {
			return err
		}
		if len(some) == 0 { // a copy has answered that is behind
			m, err := l.get(ctx, getRequest{Seq: from, NextFor: subject})
			if err != nil || m == nil {
				return err
			}
			some = []message{*m}
		}
		for _, m := range some {
			if m.Seq > to {
				return nil
			}
			if more, err := f(m); err != nil || !more {
				return err
			}
			from = m.Seq + 1
		}
	}
	return nil
}

// page is how many messages are read at once.
const page = 256

// some returns messages of a subject from a sequence on. Any copy of the stream may answer, so the
// newest may be missing.
func (l *link) some(ctx context.Context, subject string, from uint64) (messages []message, err error) {
	ctx, cancel := context.WithTimeout(ctx, l.answer)
	defer cancel()
	body, err := json.Marshal(getRequest{Seq: from, NextFor: subject, Batch: page, MaxBytes: stream.MaxPageBytes})
	if err != nil {
		return nil, err
	}
	answers := make(chan *nats.Msg, page+1)
	sub, err := l.conn.ChanSubscribe(l.conn.NewInbox(), answers)
	if err != nil {
		return nil, err
	}
	defer func() { _ = sub.Unsubscribe() }()
	if err := l.conn.PublishRequest("$JS.API.DIRECT.GET."+l.name, sub.Subject, body); err != nil {
		return nil, err
	}
	for {
		var m *nats.Msg
		select {
		case m = <-answers:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		switch m.Header.Get("Status") {
		case "":
			seq, err := strconv.ParseUint(m.Header.Get(jetstream.SequenceHeader), 10, 64)
			if err != nil {
				return nil, err
			}
			messages = append(messages, message{seq, m.Data})
		case "204", "404": // the end, or nothing
			return messages, nil
		default:
			return nil, errNoStream
		}
	}
}
