package redis

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	_ "embed"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"math"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/rueidis"

	"github.com/tidewire/tidewire/internal/base/dial"
	"github.com/tidewire/tidewire/stream"
)

// Options configures a [Store].
type Options struct {
	// URL names the server: redis://, or rediss:// for TLS. More servers of a Redis Cluster, or
	// more Sentinels, are in parameters, as in redis://a:6379?addr=b:6379. With master_set=NAME the
	// addresses are Sentinels. With replicas=N an entry that is to last waits for so many replicas.
	// Sentinels with their own credentials take sentinel_username and sentinel_password.
	URL string
	// Prefix begins the names of all keys and channels. Empty means "tidewire".
	Prefix string
	// Durable has [Store.Examine] refuse a server that keeps nothing when it restarts.
	Durable bool
	// Timeout is how long the server may take for one call. Zero means 10 s.
	Timeout time.Duration
	// Now replaces the server's clock in tests.
	Now func() time.Time
	// Logger receives diagnostics. Nil means [slog.Default].
	Logger *slog.Logger
}

// ErrConfig means that the options are wrong, or that the server is not fit.
var ErrConfig = errors.New("redis: configuration")

// Store keeps logs in Redis. It implements [stream.Store]. Its methods may be used concurrently,
// while [Store.Run] runs.
type Store struct {
	opts   Options
	copies int64 // replicas that an append waits for
	server rueidis.ClientOption
	log    *slog.Logger
	tails  stream.Tails

	life    context.Context // ends with Run's, and with it all connections
	end     context.CancelFunc
	conns   generation
	dialing chan struct{} // has room for who connects
	client  atomic.Pointer[rueidis.Client]
	running atomic.Bool
	deaf    atomic.Int32 // parts that cannot be heard
}

var _ stream.Store = (*Store)(nil)

// prefixPattern allows only names that have no meaning in Redis.
var prefixPattern = regexp.MustCompile(`^[A-Za-z0-9_.:-]{1,64}$`)

// parameters may be in a URL. The library would ignore a misspelt one.
var parameters = []string{"addr", "master_set", "replicas", "db", "skip_verify", "protocol", "sentinel_username", "sentinel_password"}

// Check returns an error for options that cannot work. It connects to nothing.
func (o Options) Check() error {
	_, _, err := o.parse()
	return err
}

func (o Options) parse() (server rueidis.ClientOption, copies int64, err error) {
	if o.Prefix != "" && !prefixPattern.MatchString(o.Prefix) {
		return server, 0, fmt.Errorf("%w: the prefix %q must have 1 to 64 letters, digits and any of _ . : -", ErrConfig, o.Prefix)
	}
	server, err = rueidis.ParseURL(o.URL)
	if err != nil {
		// The error of a URL that cannot be parsed has the URL, which may have a password.
		if _, reason, cut := strings.Cut(err.Error(), `": `); cut {
			err = errors.New(reason)
		}
		return server, 0, fmt.Errorf("%w: URL: %w", ErrConfig, err)
	}
	u, _ := url.Parse(o.URL)
	for name := range u.Query() {
		if !slices.Contains(parameters, name) {
			return server, 0, fmt.Errorf("%w: URL: the parameter %q is unknown: want addr, master_set or replicas, or sentinel_username and sentinel_password", ErrConfig, name)
		}
	}
	server.Sentinel.Username, server.Sentinel.Password = u.Query().Get("sentinel_username"), u.Query().Get("sentinel_password")
	if server.Sentinel.MasterSet == "" && server.Sentinel.Username+server.Sentinel.Password != "" {
		return server, 0, fmt.Errorf("%w: URL: sentinel_username and sentinel_password need master_set", ErrConfig)
	}
	if u.Query().Has("replicas") {
		copies, err = strconv.ParseInt(u.Query().Get("replicas"), 10, 64)
		if err != nil || copies < 0 || copies > 9 {
			return server, 0, fmt.Errorf("%w: URL: replicas are 0 to 9", ErrConfig)
		}
	}
	return server, copies, nil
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
	server, copies, err := o.parse()
	if err != nil {
		return nil, err
	}
	server.DisableCache = true
	server.PipelineMultiplex = -1 // one connection to each server carries what many ask
	server.BlockingPoolSize = 64  // carry the appends that wait for replicas
	server.ClientName = "tidewire"
	server.ConnWriteTimeout = o.Timeout
	// A connection that has been silent for a second is tried, and has the timeout to answer.
	server.Dialer.Timeout, server.Dialer.KeepAlive = min(o.Timeout, 5*time.Second), time.Second
	server.Sentinel.Dialer = server.Dialer
	server.Sentinel.TLSConfig = server.TLSConfig
	server.Sentinel.TopologyRefreshInterval = 5 * time.Second // a message about another master may be lost
	// After a loss a connection fails once. A server that is away is for the caller.
	server.RetryDelay = func(attempts int, _ rueidis.Completed, _ error) time.Duration {
		if attempts > 3 {
			return -1
		}
		return time.Duration(attempts-1) * 10 * time.Millisecond
	}
	s := &Store{opts: o, copies: copies, server: server, log: o.Logger, dialing: make(chan struct{}, 1)}
	s.life, s.end = context.WithCancel(context.Background())
	s.server.DialCtxFn = s.dial
	s.tails.Store = s
	return s, nil
}

// dial opens a connection that ends with the store, which then never waits for a silent server.
func (s *Store) dial(ctx context.Context, addr string, d *net.Dialer, secure *tls.Config) (net.Conn, error) {
	open := d.DialContext
	if secure != nil {
		open = (&tls.Dialer{NetDialer: d, Config: secure}).DialContext
	}
	return dial.Until(s.conns.current(s.life), open)(ctx, "tcp", addr)
}

// connect returns the client for commands, which connects again by itself.
func (s *Store) connect(ctx context.Context) (rueidis.Client, error) {
	if c := s.client.Load(); c != nil {
		return *c, nil
	}
	select {
	case s.dialing <- struct{}{}:
		defer func() { <-s.dialing }()
	case <-s.life.Done():
		return nil, stream.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if c := s.client.Load(); c != nil {
		return *c, nil
	}
	c, err := connect(s.server)
	if err != nil {
		return nil, refused(err)
	}
	s.client.Store(&c)
	return c, nil
}

// refused tells errors that stay until somebody changes something from those of a server that is
// away.
func refused(err error) error {
	text := err.Error()
	for _, part := range []string{"NOAUTH", "WRONGPASS", "NOPERM", "AUTH <password>", "DB index"} {
		if strings.Contains(text, part) {
			return fmt.Errorf("%w: %w", ErrConfig, err)
		}
	}
	if strings.Contains(text, "cluster support disabled") {
		return fmt.Errorf("%w: several addresses are for a Redis Cluster, or for Sentinels with ?master_set=NAME: %w", ErrConfig, err)
	}
	return err
}

func newClient(o rueidis.ClientOption) (rueidis.Client, error) {
	c, err := rueidis.NewClient(o)
	if err != nil && c != nil {
		c.Close()
	}
	return c, err
}

// String names the store for people.
func (s *Store) String() string { return "the keys that begin with " + s.opts.Prefix }

// Check connects. An error of [ErrConfig] stays until somebody changes something.
func (s *Store) Check(ctx context.Context) error {
	_, err := s.Head(ctx, "check")
	return err
}

// Close closes the connections. Run must have returned before.
func (s *Store) Close() {
	s.end()
	s.dialing <- struct{}{} // nobody connects any more
	if c := s.client.Load(); c != nil {
		(*c).Close()
	}
}

// script is what one call does to a log.
type script struct {
	what   string
	lua    *rueidis.Lua
	copied bool // waits for the replicas, if the store does
}

// copying is a client whose commands are done when replicas have what they wrote.
type copying struct {
	rueidis.Client
	copies int64
}

// Do does cmd and waits, both on one connection that nobody else uses meanwhile.
func (c copying) Do(ctx context.Context, cmd rueidis.Completed) rueidis.RedisResult {
	return c.DoMulti(ctx, cmd)[0]
}

// DoMulti is Do for several commands, which share one wait.
func (c copying) DoMulti(ctx context.Context, commands ...rueidis.Completed) []rueidis.RedisResult {
	// The context has a deadline. A server that does not know the script is asked twice.
	deadline, _ := ctx.Deadline()
	patience := max(time.Until(deadline)/2, time.Millisecond)
	wait := c.B().Wait().Numreplicas(c.copies).Timeout(patience.Milliseconds()).Build()
	results := c.Client.DoMulti(ctx, append(slices.Clip(commands), wait)...)
	n, err := results[len(commands)].AsInt64()
	if err == nil && n < c.copies {
		err = fmt.Errorf("written, but only %d of %d replicas have it", n, c.copies)
	}
	results = results[:len(commands)]
	for i, r := range results {
		if err != nil && r.Error() == nil {
			results[i] = rueidis.NewErrorResult(err)
		}
	}
	return results
}

var (
	//go:embed log.lua
	logLua string
	//go:embed append.lua
	appendLua string
	//go:embed read.lua
	readLua string
	//go:embed trim.lua
	trimLua string
	//go:embed trim_through.lua
	throughLua string
	//go:embed reset.lua
	resetLua string

	// What may be done twice is tried again on another connection.
	appendScript  = script{what: "appending", lua: rueidis.NewLuaScript(logLua + appendLua)}
	appendByKey   = script{what: "appending", lua: rueidis.NewLuaScriptRetryable(logLua + appendLua)}
	readScript    = script{what: "reading", lua: rueidis.NewLuaScriptRetryable(logLua + readLua)}
	trimScript    = script{what: "trimming", lua: rueidis.NewLuaScriptRetryable(logLua + trimLua)}
	throughScript = script{what: "trimming", lua: rueidis.NewLuaScriptRetryable(logLua + throughLua)}
	resetScript   = script{what: "resetting", lua: rueidis.NewLuaScriptRetryable(logLua + resetLua)}
)

// parts is how many parts the logs are spread over. It must be the same for all who share them.
const parts = 64

// part returns the hash tag of a log.
func part(name string) int {
	h := fnv.New32a()
	_, _ = h.Write([]byte(name))
	return int(h.Sum32() % parts)
}

// key names a key of a part.
func (s *Store) key(part int, rest string) string {
	return s.opts.Prefix + ":{" + strconv.Itoa(part) + "}:" + rest
}

// channel names the channel of the pushes of a part. Redis has the same channels in all its
// databases.
func (s *Store) channel(part int) string { return s.key(part, strconv.Itoa(s.server.SelectDB)) }

// keys are those of a log.
func (s *Store) keys(name string) []string {
	p := part(name)
	return []string{s.key(p, "log:"+name), s.key(p, "entries:"+name), s.key(p, "seed")}
}

// args begins the arguments of each script.
func (s *Store) args(more ...string) []string {
	now := ""
	if s.opts.Now != nil {
		now = strconv.FormatInt(s.opts.Now().UnixMilli(), 10)
	}
	return append([]string{now, stream.NewEpoch()}, more...)
}

func (s *Store) run(ctx context.Context, do script, keys, args []string) (rueidis.RedisResult, error) {
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	if err := ctx.Err(); err != nil {
		return rueidis.RedisResult{}, err
	}
	client, err := s.connect(ctx)
	var r rueidis.RedisResult
	if err == nil {
		if do.copied && s.copies > 0 {
			client = copying{client, s.copies}
		}
		r = do.lua.Exec(ctx, client, keys, args)
		err = r.Error()
		s.leaveIfDemoted(client, err)
	}
	if err == nil || rueidis.IsRedisNil(err) {
		return r, nil
	}
	return r, s.failed(do, err)
}

// leaveIfDemoted ends the connections to a single server that has become a replica.
func (s *Store) leaveIfDemoted(client rueidis.Client, err error) {
	if err != nil && strings.Contains(err.Error(), "READONLY") && client.Mode() == rueidis.ClientModeStandalone {
		s.conns.end()
	}
}

// failed says what has failed.
func (s *Store) failed(do script, err error) error {
	if s.life.Err() != nil {
		return stream.ErrClosed
	}
	return fmt.Errorf("redis: %s: %w", do.what, err)
}

// retention is r in numbers for a script.
func retention(r stream.Retention) []string {
	age := r.Age.Milliseconds()
	if r.Age > 0 {
		age = max(age, 1)
	}
	return []string{strconv.Itoa(max(r.Count, 0)), strconv.FormatInt(max(age, 0), 10), strconv.FormatInt(max(r.Bytes, 0), 10)}
}

// Outcomes of an append.
const (
	added = iota
	remembered
	moved
)

// maxPush is the size of the largest entry that is pushed. Redis closes the connection of a
// listener who has too much before him.
const maxPush = 64 << 10

// Append implements [stream.Store].
func (s *Store) Append(ctx context.Context, name string, data []byte, opts stream.AppendOptions) (stream.Appended, error) {
	if err := stream.Check(name, data, opts); err != nil {
		return stream.Appended{}, err
	}
	do := appendScript
	if opts.Key != "" {
		do = appendByKey
	}
	do.copied = opts.Lasting
	keys, args := s.appendCall(name, data, opts)
	r, err := s.run(ctx, do, keys, args)
	if err != nil {
		return stream.Appended{}, err
	}
	return s.appended(ctx, name, data, r)
}

// appendCall returns the keys and the arguments of append.lua.
func (s *Store) appendCall(name string, data []byte, opts stream.AppendOptions) (keys, args []string) {
	keys = s.keys(name)
	if opts.Key != "" {
		sum := sha256.Sum256([]byte(strconv.Itoa(len(name)) + " " + name + opts.Key))
		keys = append(keys, s.key(part(name), "key:"+string(sum[:16])))
	}
	expected, epoch := "", ""
	if e := opts.Expect; e != nil {
		expected, epoch = offset(e.Offset), e.Epoch
	}
	args = append(s.args(rueidis.BinaryString(data)), retention(opts.Retain)...)
	args = append(args, expected, epoch, s.channel(part(name)), name, strconv.FormatInt(stream.KeyWindow.Milliseconds(), 10), strconv.Itoa(maxPush))
	return keys, args
}

// appended decodes the answer of append.lua, and returns when the watchers have the entry.
func (s *Store) appended(ctx context.Context, name string, data []byte, r rueidis.RedisResult) (stream.Appended, error) {
	a, err := r.ToArray()
	if err != nil || len(a) != 4 {
		return stream.Appended{}, fmt.Errorf("redis: appending: the reply has %d parts: %w", len(a), err)
	}
	outcome, err1 := a[0].AsInt64()
	at, err2 := position(a[1], a[2])
	ms, err3 := a[3].AsInt64()
	if err := errors.Join(err1, err2, err3); err != nil {
		return stream.Appended{}, fmt.Errorf("redis: appending: %w", err)
	}
	result := stream.Appended{Position: at, Duplicate: outcome == remembered}
	switch outcome {
	case moved:
		return result, stream.ErrMoved
	case added:
		s.tails.Own(name, at.Epoch, stream.Entry{Offset: at.Offset, Time: time.UnixMilli(ms), Data: data})
	}
	return result, s.tails.Await(ctx, name, at)
}

// offset is an offset for a script, which has numbers of 53 bits. No log is as long.
func offset(n uint64) string { return strconv.FormatUint(min(n, 1<<52), 10) }

func position(epoch, offset rueidis.RedisMessage) (p stream.Position, err error) {
	n, err := offset.AsInt64()
	if err != nil {
		return p, err
	}
	p.Offset = uint64(n)
	p.Epoch, err = epoch.ToString()
	return p, err
}

// Head implements [stream.Store].
func (s *Store) Head(ctx context.Context, name string) (stream.Head, error) {
	if err := stream.CheckName(name); err != nil {
		return stream.Head{}, err
	}
	r, err := s.run(ctx, readScript, s.keys(name), s.args(headOnly...))
	if err != nil {
		return stream.Head{}, err
	}
	p, err := page(r)
	return p.Head, err
}

// headOnly are the arguments that read no entry.
var headOnly = []string{"0", "0", "0"}

// Read implements [stream.Store].
func (s *Store) Read(ctx context.Context, name string, after stream.Position, limit int) (stream.Page, error) {
	if err := stream.CheckName(name); err != nil {
		return stream.Page{}, err
	}
	r, err := s.run(ctx, readScript, s.keys(name), s.args(offset(after.Offset), strconv.Itoa(max(limit, 0)), strconv.Itoa(stream.MaxPageBytes)))
	if err != nil {
		return stream.Page{}, err
	}
	p, err := page(r)
	if err == nil && !p.Head.Continues(after) {
		return stream.Page{Head: p.Head}, stream.ErrGap
	}
	return p, err
}

// page decodes the answer of read.lua.
func page(r rueidis.RedisResult) (p stream.Page, err error) {
	a, err := r.ToArray()
	if err != nil || len(a) < 3 {
		return p, fmt.Errorf("redis: reading: the reply has %d parts: %w", len(a), err)
	}
	if p.Head.Position, err = position(a[0], a[1]); err != nil {
		return p, fmt.Errorf("redis: reading: %w", err)
	}
	first, err := a[2].AsInt64()
	if err != nil {
		return p, fmt.Errorf("redis: reading: %w", err)
	}
	p.Head.First = uint64(first)
	for i := 3; i+1 < len(a); i += 2 {
		id, err1 := a[i].ToString()
		data, err2 := a[i+1].AsBytes()
		n, ms, _ := strings.Cut(id, "-")
		offset, err3 := strconv.ParseUint(n, 10, 64)
		at, err4 := strconv.ParseInt(ms, 10, 64)
		if err := errors.Join(err1, err2, err3, err4); err != nil {
			return stream.Page{}, fmt.Errorf("redis: reading: %w", err)
		}
		p.Entries = append(p.Entries, stream.Entry{Offset: offset, Time: time.UnixMilli(at), Data: data})
	}
	return p, nil
}

// Trim implements [stream.Store].
func (s *Store) Trim(ctx context.Context, name string, r stream.Retention) error {
	if err := stream.CheckName(name); err != nil {
		return err
	}
	_, err := s.run(ctx, trimScript, s.keys(name), s.args(retention(r)...))
	return err
}

var _ stream.OffsetTrimmer = (*Store)(nil)

// TrimThrough implements [stream.OffsetTrimmer].
func (s *Store) TrimThrough(ctx context.Context, name string, through stream.Position) error {
	if err := stream.CheckName(name); err != nil {
		return err
	}
	_, err := s.run(ctx, throughScript, s.keys(name), s.args(strconv.FormatUint(through.Offset, 10), through.Epoch))
	return err
}

// Reset implements [stream.Store].
func (s *Store) Reset(ctx context.Context, name string) error {
	if err := stream.CheckName(name); err != nil {
		return err
	}
	_, err := s.run(ctx, resetScript, s.keys(name), s.args())
	return err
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

// heard takes a push: offset, time, the lengths of epoch and name, these two, and the data.
func (s *Store) heard(m rueidis.PubSubMessage) {
	const fixed = 8 + 8 + 2 + 2
	text := m.Message
	if len(text) < fixed {
		return
	}
	number := func(at int) float64 { return math.Float64frombits(binary.LittleEndian.Uint64([]byte(text[at : at+8]))) }
	length := func(at int) int { return int(text[at]) | int(text[at+1])<<8 }
	name := fixed + length(16)
	data := name + length(18)
	if len(text) < data {
		return
	}
	if n := number(0); n > 0 {
		s.tails.Push(text[name:data], text[fixed:name], stream.Entry{Offset: uint64(n), Time: time.UnixMilli(int64(number(8))), Data: []byte(text[data:])})
	} else {
		s.tails.Heard(text[name:data])
	}
}
