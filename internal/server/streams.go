package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/storage/postgres/pglog"
	"github.com/tidewire/tidewire/storage/sqlite"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// sweepInterval is the time between two deletions of expired entries.
const sweepInterval = time.Minute

// Streams are the open stores of a configuration.
type Streams struct {
	channels, objects stream.Store
	files             map[string]*sqlite.Stream

	Cluster *node.Cluster // nil if the node is alone
	Shared  []config.Engine
	outbox  *pglog.Store // of them, the one in which applications publish
	stop    func()       // ends the work of shared
}

// errUnfit means that the nodes cannot share what cluster.engine names.
var errUnfit = errors.New("the cluster engine is not usable")

// OpenStreams opens the stores. Settings that name the same file share a store.
func OpenStreams(cfg config.Config, log *slog.Logger) (*Streams, error) {
	if cfg.Cluster.Engine != "" {
		return OpenShared(cfg, log)
	}
	c := cfg.Streams
	s := &Streams{files: map[string]*sqlite.Stream{}}
	open := func(key, at string) (stream.Store, error) {
		path, file := strings.CutPrefix(at, "sqlite:")
		if !file {
			return stream.NewMemory(stream.MemoryOptions{MaxBytes: config.MemoryBytes}), nil
		}
		if s.files[path] == nil {
			db, err := sqlite.OpenStream(path, sqlite.StreamOptions{Logger: log, MaxBytes: c.FileBytes})
			if errors.Is(err, sqlite.ErrDisk) { // the configuration is right
				return nil, fmt.Errorf("%s: %w", key, err)
			} else if err != nil {
				return nil, &wire.Error{Code: wire.CodeConfigInvalid, Message: key, Err: err}
			}
			s.files[path] = db
		}
		return s.files[path], nil
	}
	if !cfg.KeepsObjectLogs() && len(cfg.BackendKeys) == 0 { // nobody may use an object
		c.Objects = "memory"
	}
	var err error
	if s.channels, err = open("streams.channels", c.Channels); err == nil {
		s.objects, err = open("streams.objects", c.Objects)
	}
	if s.channels != nil && err != nil && !cfg.KeepsObjectLogs() && !errors.Is(err, sqlite.ErrInUse) {
		log.Warn("object log storage unavailable; object log requests will be rejected", "error", err)
		s.objects, err = noStore{errors.Unwrap(err)}, nil
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// OpenShared opens what the nodes of a cluster share. The logs of objects, and the orders to all
// nodes, always survive a crash of PostgreSQL. Redis and NATS keep all in one place.
func OpenShared(cfg config.Config, log *slog.Logger) (*Streams, error) {
	s := &Streams{Cluster: &node.Cluster{Address: cfg.ClusterAddress(), Slots: cfg.Cluster.Slots}}
	if s.Cluster.Address == "" {
		log.Warn("other nodes cannot reach this one to forward object requests; set cluster.address")
	}
	open := func(prefix string, durable bool, beside *pglog.Store) (config.Engine, error) {
		store, err := config.Sharing{URL: cfg.ClusterURL(), Prefix: prefix, Durable: durable, Connections: cfg.Connections().Engine, Beside: beside}.Open(log)
		if err != nil {
			return nil, config.Errorf("cluster: %v", err)
		}
		s.Shared = append(s.Shared, store)
		return store, nil
	}
	fast, err := open(cfg.Cluster.Prefix, cfg.Cluster.Durable, nil)
	if err != nil {
		return nil, err
	}
	s.objects, s.Cluster.Store = fast, fast
	if pg, ok := fast.(*pglog.Store); ok {
		durable, err := open(cfg.Cluster.Prefix+config.DurableSchema, true, pg)
		if err != nil {
			return nil, errors.Join(err, s.Close())
		}
		s.outbox, s.objects, s.Cluster.Durable = pg, durable, durable
	}
	return s, nil
}

// Await returns when what the nodes share can be reached, or could never be. Nothing is created
// there before all of it is found to be fit.
func (s *Streams) Await(ctx context.Context, log *slog.Logger) error {
	if len(s.Shared) == 0 {
		return nil
	}
	for _, try := range []func(config.Engine) error{
		func(store config.Engine) error { return s.examine(ctx, store, log) },
		func(store config.Engine) error { return store.Check(ctx) },
	} {
		if err := s.awaitAll(ctx, try, log); err != nil {
			return err
		}
	}
	running, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	for _, store := range s.Shared {
		work.Go(func() {
			if err := store.Run(running); err != nil {
				log.Error("cluster engine stopped", "error", err)
			}
		})
	}
	s.stop = func() { cancel(); work.Wait() }
	return nil
}

func (s *Streams) awaitAll(ctx context.Context, try func(config.Engine) error, log *slog.Logger) error {
	delay := backoff.Backoff{Max: 10 * time.Second}
	for _, store := range s.Shared {
		for attempt := 1; ; attempt++ {
			err := try(store)
			if err == nil {
				break
			}
			if !Away(err) {
				return config.Errorf("cluster: %v", err)
			}
			wait := delay.Delay(attempt)
			log.Warn("cluster engine unreachable; retrying", "attempt", attempt, "in", wait, "error", err)
			if !backoff.Sleep(ctx, wait) {
				return ctx.Err()
			}
		}
	}
	return nil
}

// forward publishes what applications have published in their transactions, until ctx ends.
func (s *Streams) forward(ctx context.Context, tw *node.Node, log *slog.Logger) {
	if s.outbox == nil {
		return
	}
	s.outbox.Outbox(ctx, func(ctx context.Context, m pglog.Outgoing) error {
		_, err := tw.Publish(ctx, m.Channel, m.Data, node.PublishOptions{ID: m.ID})
		if e := wire.AsError(err); err != nil && e.Retry == 0 && ctx.Err() == nil {
			log.Error("message from tidewire.publish rejected", "channel", m.Channel, "error", err)
			return nil // it would be refused again
		}
		return err
	})
}

// examine refuses a store that cannot work, such as one behind a pooler that loses notifications,
// and warns of what will trouble it.
func (s *Streams) examine(ctx context.Context, store config.Engine, log *slog.Logger) error {
	found, err := store.Examine(ctx)
	for _, f := range found {
		if !f.Later {
			return fmt.Errorf("%w: %s: %s", errUnfit, f.What, f.Fix)
		}
		log.Warn("cluster: "+f.What, "fix", f.Fix)
	}
	return err
}

// noStore stands for a store that could not be opened. It refuses everything.
type noStore struct{ err error }

// Unopened implements logs.Unopened, so that documents keep the records of their rows in memory.
func (noStore) Unopened() {}

func (n noStore) Append(context.Context, string, []byte, stream.AppendOptions) (stream.Appended, error) {
	return stream.Appended{}, n.err
}

func (n noStore) Head(context.Context, string) (stream.Head, error) { return stream.Head{}, n.err }

func (n noStore) Read(context.Context, string, stream.Position, int) (stream.Page, error) {
	return stream.Page{}, n.err
}

func (n noStore) Trim(context.Context, string, stream.Retention) error { return n.err }

func (n noStore) Reset(context.Context, string) error { return n.err }

func (n noStore) Watch(string, func(string, stream.Entry)) (func(), error) { return nil, n.err }

func (s *Streams) Close() error {
	var errs []error
	if s.stop != nil {
		s.stop()
	}
	for _, store := range s.Shared {
		store.Close()
	}
	for _, db := range s.files {
		errs = append(errs, db.Close())
	}
	return errors.Join(errs...)
}

// sweep deletes expired entries until ctx ends.
func (s *Streams) sweep(ctx context.Context, log *slog.Logger) {
	if len(s.files) == 0 {
		return
	}
	tick := time.NewTicker(sweepInterval)
	defer tick.Stop()
	for {
		for path, db := range s.files {
			more, err := true, error(nil)
			for more && err == nil {
				more, err = db.Sweep(ctx)
			}
			if err != nil && ctx.Err() == nil {
				log.Error("removing expired history failed", "file", path, "error", err)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}
