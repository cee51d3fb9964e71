package mysql

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"net"
	"time"

	"github.com/go-mysql-org/go-mysql/client"
	protocol "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
)

const (
	heartbeatPeriod = time.Second
	// silenceLimit is how long the server may send neither an event nor a heartbeat.
	silenceLimit = 15 * time.Second
)

// replica is a connection on which the server sends its log.
type replica struct {
	syncer *replication.BinlogSyncer
	events *replication.BinlogStreamer
	hangUp context.CancelFunc
}

// eventReader receives the events of the log, on one goroutine.
type eventReader interface {
	// decodeRows is called while a rows event is parsed, so that it can skip other tables.
	decodeRows(e *replication.RowsEvent, data []byte) error
	HandleEvent(e *replication.BinlogEvent) error
}

// replicate passes the log from a place on to a reader, until ctx ends or the replica is closed.
func (d *Database) replicate(ctx context.Context, from logEnd, reader eventReader) (*replica, error) {
	if from.at.offset() > math.MaxUint32 {
		return nil, errors.New("mysql: the binary log's present file exceeds 4 GiB")
	}
	// The rules of the zone are read again, because another server may have taken over.
	_, zone, err := sessionZone(ctx, d.pool)
	if err != nil {
		return nil, err
	}
	server := d.server.Load()
	ctx, hangUp := context.WithCancel(ctx)
	config := replication.BinlogSyncerConfig{
		// The server disconnects a replica when another one comes with its ID.
		ServerID: rand.Uint32() | 1<<31,
		Flavor:   protocol.MySQLFlavor,
		Host:     d.config.Addr, User: d.config.User, Password: d.config.Passwd,
		Dialer:          d.dialOnce(ctx),
		TLSConfig:       d.negotiatedTLS(),
		Option:          func(c *client.Conn) error { return expectServer(c, server, from) },
		HeartbeatPeriod: heartbeatPeriod, ReadTimeout: silenceLimit, DisableRetrySync: true,
		TimestampStringLocation: zone, RenderJSONAsMySQLText: true, FillZeroLogPos: true,
		DiscardGTIDSet: true, EventCacheCount: 1, PayloadDecoderConcurrency: 1,
		RowsEventDecodeFunc: reader.decodeRows, SynchronousEventHandler: reader,
		Logger: slog.New(slog.DiscardHandler),
	}
	if d.maria {
		config.Flavor = protocol.MariaDBFlavor
	}
	r := &replica{syncer: replication.NewBinlogSyncer(config), hangUp: hangUp}
	if r.events, err = r.syncer.StartSync(protocol.Position{Name: from.file, Pos: uint32(from.at.offset())}); err != nil {
		r.close()
		return nil, fmt.Errorf("mysql: requesting the binary log: %w", err)
	}
	return r, nil
}

// negotiatedTLS is for the replication library, which cannot fall back on plain text.
func (d *Database) negotiatedTLS() *tls.Config {
	if d.config.AllowFallbackToPlaintext && d.server.Load().variables["Ssl_cipher"] == "" {
		return nil
	}
	return d.config.TLS
}

// dialOnce returns a dialer for one connection, which is closed when life ends. When the library
// is closed, it would connect again and KILL the first connection by its number. After a restart or
// a failover, that number may be the application's.
func (d *Database) dialOnce(life context.Context) client.Dialer {
	hasDialed := false
	return func(context.Context, string, string) (net.Conn, error) {
		if hasDialed {
			return nil, net.ErrClosed
		}
		hasDialed = true
		dialer := net.Dialer{Timeout: connectTimeout}
		c, err := dialer.DialContext(life, d.config.Net, d.config.Addr)
		if err == nil {
			context.AfterFunc(life, func() { _ = c.Close() })
		}
		return c, err
	}
}

// expectServer checks that a connection leads to the server whose log has a place.
func expectServer(c *client.Conn, s *server, from logEnd) error {
	result, err := c.Execute("SELECT " + s.identitySQL())
	if err != nil {
		return err
	}
	defer result.Close()
	identity, err := result.GetString(0, 0)
	if err == nil && identity != from.server {
		return errOtherServer
	}
	return err
}

// wait returns the error that has ended the connection, or that of ctx.
func (r *replica) wait(ctx context.Context) error {
	_, err := r.events.GetEvent(ctx) // The reader gets the events, so only an error arrives here.
	return fmt.Errorf("reading the binary log: %w", err)
}

// close returns when the reader is no longer called.
func (r *replica) close() {
	r.hangUp()
	r.syncer.Close()
}

// mayReplicate tries the grant, which may come from a role that SHOW GRANTS does not expand.
func (d *Database) mayReplicate(ctx context.Context) (bool, error) {
	end, err := d.readLogEnd(ctx, d.pool, "")
	if errors.Is(err, errNoLog) {
		return true, nil // There is nothing to try.
	}
	if err != nil {
		return false, err
	}
	r, err := d.replicate(ctx, end, firstEvent{})
	if err == nil {
		err = r.wait(ctx)
		r.close()
	}
	if refused, ok := errors.AsType[*protocol.MyError](err); ok && (refused.Code == errAccessDenied || refused.Code == errPrivilege) {
		return false, nil
	}
	if errors.Is(err, errEnded) {
		return true, nil
	}
	return false, err
}

// firstEvent ends a connection with errEnded as soon as the server has sent something.
type firstEvent struct{}

func (firstEvent) decodeRows(*replication.RowsEvent, []byte) error { return nil }
func (firstEvent) HandleEvent(*replication.BinlogEvent) error      { return errEnded }
