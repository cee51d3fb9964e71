package stored_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/nats"
	"github.com/tidewire/tidewire/storage/postgres/pglog"
	"github.com/tidewire/tidewire/storage/redis"
	"github.com/tidewire/tidewire/stream"
)

type engine interface {
	stream.Store
	Run(context.Context) error
	Check(context.Context) error
	Close()
}

func startEngine(t *testing.T, e engine) stream.Store {
	t.Cleanup(e.Close)
	background(t, e.Run)
	testenv.Eventually(t, "the engine is ready", func() bool { return e.Check(t.Context()) == nil })
	return e
}

func openPostgresLogs(t *testing.T, url string, durable bool) stream.Store {
	s, err := pglog.New(pglog.Options{URL: url, Durable: durable, Timeout: time.Minute, Logger: quiet})
	check(t, err)
	return startEngine(t, s)
}

func TestPostgresLogsOpen(t *testing.T) {
	for name, durable := range map[string]bool{"unlogged": false, "durable": true} {
		open := func(t *testing.T, url string) stream.Store { return openPostgresLogs(t, url, durable) }
		t.Run(name, func(t *testing.T) {
			dir := fixture(t, "postgres-logs-"+name, func(t *testing.T, dir string) {
				url := testenv.Postgres(t)
				writeLogs(t, open(t, url), dir)
				dumpPostgres(t, url, dir)
			})
			checkLogs(t, open(t, restorePostgres(t, dir)), dir)
		})
	}
}

func TestRedisLogsOpen(t *testing.T) { eachRelease(t, checkRedisLogs) }

func checkRedisLogs(t *testing.T, prefix string) {
	open := func(t *testing.T, dir string) (stream.Store, string) {
		url := fmt.Sprint("redis://", testenv.Redis(t, "--dir", dir).Addr)
		s, err := redis.New(redis.Options{URL: url, Timeout: time.Minute, Logger: quiet})
		check(t, err)
		return startEngine(t, s), url
	}
	dir := fixture(t, prefix+"redis-logs", func(t *testing.T, dir string) {
		s, url := open(t, dir)
		writeLogs(t, s, dir)
		command(t, "redis-cli", "-u", url, "SAVE")
	})
	s, _ := open(t, dir)
	// Every start of Redis changes the epochs, by design.
	checkLogs(t, s, dir, cmpopts.IgnoreFields(stream.Position{}, "Epoch"))
}

func TestNATSLogsOpen(t *testing.T) { eachRelease(t, checkNATSLogs) }

func checkNATSLogs(t *testing.T, prefix string) {
	testenv.Slow(t)
	open := func(t *testing.T, dir string) stream.Store {
		server := testenv.JetStreamFrom(t, "--jetstream", "--store_dir", dir)
		s, err := nats.New(nats.Options{URL: "nats://" + server.Addr, Timeout: time.Minute, Logger: quiet})
		check(t, err)
		return startEngine(t, s)
	}
	dir := fixture(t, prefix+"nats-logs", func(t *testing.T, dir string) { writeLogs(t, open(t, dir), dir) })
	checkLogs(t, open(t, dir), dir)
}

func dumpPostgres(t *testing.T, url, dir string) {
	dump := command(t, testenv.PostgresBin(t, "pg_dump"), "--no-owner", url)
	// Older versions of PostgreSQL do not know these lines.
	dump = regexp.MustCompile(`(?m)^(\\(un)?restrict|SET transaction_timeout) .*\n`).ReplaceAll(dump, nil)
	check(t, os.WriteFile(filepath.Join(dir, "dump.sql"), dump, 0o644))
}

func restorePostgres(t *testing.T, dir string) (url string) {
	url = testenv.Postgres(t)
	command(t, testenv.PostgresBin(t, "psql"), "-X", "-v", "ON_ERROR_STOP=1", "-f", filepath.Join(dir, "dump.sql"), url)
	return url
}

func command(t *testing.T, name string, args ...string) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	check(t, err)
	return out
}
