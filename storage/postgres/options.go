package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/tidewire/tidewire/internal/db/connbudget"
	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// Options configures a [Database].
type Options struct {
	// URL names the database, in the form of libpq. Its role reads the tables. It also creates the
	// publication and adds tables to it, unless this was done before.
	URL string
	// ReplicationURL names the same database, with a role that may replicate. It must not lead
	// through a pooler. Empty means URL.
	ReplicationURL string
	// Publication is the name of the publication. If it is missing, it is created with the role of
	// URL. Empty means "tidewire".
	Publication string
	// Slot is the name of a durable slot. Empty means a temporary slot.
	Slot string
	// Tables are followed from the beginning. Other tables are followed once Table is called for
	// them.
	Tables []TableName
	// Connections bounds all connections of the database: one for replication, one for the feed's
	// own statements, and the rest for reads and writes. It must be at least 4. Zero means 12.
	Connections int
	// Reads is how many reads may run at once, whatever the writes do. It raises Connections if
	// need be. Zero means a share of Connections, by default 4 and a brief one.
	Reads int
	// Writes is the same for mutations, through [Database.Writes]. Zero means a share of
	// Connections, by default 8.
	Writes int
	// Heartbeat is the time between two confirmations, which also ask the server for a sign of
	// life, and between two comparisons of the catalog. Zero means 10 s.
	Heartbeat time.Duration
	// Timeout is the silence after which a connection counts as dead. It must be longer than
	// Heartbeat. Zero means 60 s.
	Timeout time.Duration
	// MaxTransaction bounds the changes of one transaction, in bytes as the server sends them. A
	// larger transaction resets the feed. For a [feed.InvalidatingSink], such as live queries, it
	// bounds their size in memory, and only the tables written are invalidated. Live queries keep
	// up to as many bytes of the changes that they need instead. Zero means 64 MiB.
	MaxTransaction int
	// TimestampsUTC reads and writes columns of type timestamp as instants in UTC, as most ORMs do,
	// and TimestampsLocal leaves them without a zone. With neither, they are in UTC if the database
	// is. In another zone, a node then refuses to run with a table that has such a column.
	TimestampsUTC, TimestampsLocal bool
	// Inspect makes Table describe tables without publishing them, so that a database can be
	// checked without changing it. Do not call Run with it.
	Inspect bool
	// Logger receives diagnostics. Nil means [slog.Default].
	Logger *slog.Logger
}

// ErrConfig means that the options are wrong.
var ErrConfig = errors.New("postgres: configuration")

// namePattern allows only names that need no quotes, so that people can use them in SQL as they
// are.
var namePattern = regexp.MustCompile(`^[a-z_][a-z0-9_]{0,62}$`)

// Database is one PostgreSQL database. It may be used concurrently.
type Database struct {
	opts        Options
	log         *slog.Logger
	replication atomic.Pointer[pgconn.Config]
	life        context.Context // the connections of the pool end with it
	end         context.CancelFunc
	pool        connections
	version     int // of the server, as 150018
	running     atomic.Bool
	pooled      bool        // URL leads through a pooler
	unknownZone string      // see [row.Column.UnknownZone]
	primary     atomic.Bool // the server was a primary at Open, so standbys are rejected from then on
	checked     atomic.Bool // the server passed the checks that precede any change to it

	pooler         pooler // zero unless pooled
	custom         customSettings
	proxied        bool                       // see isDirectProxy
	conditions     atomic.Pointer[conditions] // nil until an attempt has limits
	plansHoldState atomic.Bool                // see [sqlrole.Catalog.DiscardPlans]

	// Positions and transaction ids, as far as they are known.
	seen      atomic.Uint64 // end of the log that has arrived
	delivered atomic.Uint64 // the sink has received everything before; this is what is confirmed
	readLSN   atomic.Uint64 // end of the log that reads have seen, flushed or not
	lastXID   atomic.Uint64 // some recent 64-bit transaction id
	begun     xidSet        // transactions of the stream that have begun to arrive
	look      chan struct{} // asks for an early comparison of the catalog

	// deliveredXID is the highest id of a transaction that the stream has passed since its reset.
	deliveredXID atomic.Uint64

	advanced atomic.Int64  // when the last message of a transaction arrived, in Unix nanoseconds
	sender   atomic.Uint32 // the process id of the WAL sender; zero for a shared feed

	pulse    pulse       // of the shared feed
	slotless atomic.Bool // the shared feed has no leader, and the server no free slot

	watch    watch // of Run
	coverage coverage
	tables   registry
	ddl      sync.Mutex // held while the publication is created

	mu          sync.Mutex // guards below
	stats       Stats
	searchPaths *string  // see [Database.noteSearchPaths]; nil until it is first called
	typeSchemas []string // quoted: the schemas of the extension types in use

	omissions atomic.Pointer[sqlinfo.OmissionObserver] // see [Database.ObserveOmissions]
}

// A TableName has the Schema and the Table of one of [Options.Tables].
type TableName = row.Name

// A Position is a text that names a place in the change feed. Positions sort like their commits.
type Position = feed.Position

// Stats are the numbers of a database.
type Stats struct {
	// Connected reports whether the stream is established.
	Connected bool
	// StandingBy reports whether Run waits because another process has the slot.
	StandingBy bool
	// Epoch names the part of the stream since the last reset that a loss has caused. It consists
	// of the system, the timeline and the first position.
	Epoch string
	// Position is the place up to which the stream was delivered.
	Position Position
	// Transactions, Changes, PartialOldRows, Resets and Reconnects are counted since Open.
	Transactions, Changes, Resets, Reconnects uint64
	// PartialOldRows counts old rows that came with their key alone, because the table lacks
	// REPLICA IDENTITY FULL.
	PartialOldRows uint64
}

// Open checks the options and connects. Close must be called.
func Open(ctx context.Context, o Options) (*Database, error) {
	if o.Publication == "" {
		o.Publication = "tidewire"
	}
	o.URL, o.ReplicationURL = dburl.Postgres(o.URL), dburl.Postgres(o.ReplicationURL)
	if o.ReplicationURL == "" {
		o.ReplicationURL = o.URL
	}
	if o.Connections <= 0 {
		o.Connections = connbudget.Default
	}
	if o.Heartbeat <= 0 {
		o.Heartbeat = 10 * time.Second
	}
	if o.Timeout <= 0 {
		o.Timeout = max(60*time.Second, 3*o.Heartbeat)
	}
	if o.MaxTransaction <= 0 {
		o.MaxTransaction = 64 << 20
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	for what, name := range map[string]string{"publication": o.Publication, "slot": o.Slot} {
		if name != "" && !namePattern.MatchString(name) {
			return nil, fmt.Errorf("%w: the %s %q must have at most 63 lower-case letters, digits and _, and not begin with a digit", ErrConfig, what, name)
		}
	}
	if o.Timeout <= o.Heartbeat {
		return nil, fmt.Errorf("%w: the timeout %s must be longer than the heartbeat %s", ErrConfig, o.Timeout, o.Heartbeat)
	}
	if o.Connections < connbudget.LeastDatabase {
		return nil, fmt.Errorf("%w: Connections is %d, want at least %d", ErrConfig, o.Connections, connbudget.LeastDatabase)
	}
	share := connbudget.Divide(o.Connections, max(o.Reads, 0), max(o.Writes, 0))
	o.Connections = share.Total()
	config, err := pgxpool.ParseConfig(o.URL)
	if err != nil {
		return nil, fmt.Errorf("%w: URL: %w", ErrConfig, err)
	}
	replication, err := pgconn.ParseConfig(o.ReplicationURL)
	if err != nil {
		return nil, fmt.Errorf("%w: replication URL: %w", ErrConfig, err)
	}
	if a, b := config.ConnConfig.Database, replication.Database; a != b && config.ConnConfig.Host == replication.Host && config.ConnConfig.Port == replication.Port { // a pooler may use an alias
		return nil, fmt.Errorf("%w: the replication URL names the database %q, the URL %q", ErrConfig, b, a)
	}
	replication.RuntimeParams["replication"] = "database"
	replication.ConnectTimeout = min(o.Timeout, 15*time.Second)
	life, end := context.WithCancel(context.Background())
	d := &Database{opts: o, log: o.Logger, life: life, end: end, look: make(chan struct{}, 1)}
	d.coverage.requests = make(chan comparison)
	d.pulse.doubts = make(chan struct{}, 1)
	d.tables.describing = make(chan struct{}, 1)
	d.configure(replication)
	d.replication.Store(replication)
	if d.pool, err = d.openConnections(ctx, share); err != nil {
		end()
		return nil, fmt.Errorf("postgres: open: %w", err)
	}
	if err := d.identify(ctx); err != nil {
		d.Close()
		if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == "42704" { // an unknown setting
			return nil, fmt.Errorf("%w: %s; remove it from the URL", ErrConfig, e.Message)
		}
		return nil, fmt.Errorf("postgres: open: %w", err)
	}
	return d, nil
}

// closeTime is how long [Database.Close] waits.
const closeTime = time.Second

// Close closes the connections of reads and writes. It waits for a second at most until they have
// ended. Run must have returned before.
func (d *Database) Close() {
	defer time.AfterFunc(closeTime, d.end).Stop()
	d.pool.Close()
}

// Engine implements [feed.Database].
func (d *Database) Engine() row.Engine { return row.PostgreSQL }

// Stats returns what happened so far.
func (d *Database) Stats() Stats {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.stats
	s.Position = lsn(d.delivered.Load()).position()
	return s
}

func (d *Database) count(f func(*Stats)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f(&d.stats)
}

// texts turns a result into text; NULL is empty.
func texts(result *pgconn.Result) ([][]string, error) {
	if result.Err != nil {
		return nil, result.Err
	}
	out := make([][]string, len(result.Rows))
	for i, r := range result.Rows {
		out[i] = make([]string, len(r))
		for j, v := range r {
			out[i][j] = string(v)
		}
	}
	return out, nil
}

// script runs several statements and returns the rows of the last one that has any.
func script(ctx context.Context, conn *pgconn.PgConn, sql string) ([][]string, error) {
	results, err := conn.Exec(ctx, sql).ReadAll()
	if err != nil {
		return nil, err
	}
	for i := len(results) - 1; i >= 0; i-- {
		if len(results[i].FieldDescriptions) > 0 {
			return texts(results[i])
		}
	}
	return nil, nil
}

// sqlState returns the code of an error of the server, or "".
func sqlState(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}
