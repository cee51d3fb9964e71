package stored_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/player"
	"github.com/tidewire/tidewire/stream"
)

// Since e2545df, logs have a marker that tells an upgrade in place from a restored backup. Both
// keep every entry, but only the upgrade keeps the epochs.

func TestSQLiteStreamFileWithMarkerOpens(t *testing.T) { eachLaterRelease(t, checkMarkedStreamFile) }

func checkMarkedStreamFile(t *testing.T, prefix string) {
	unpack := func(t *testing.T) string {
		return fixture(t, prefix+"sqlite-stream", func(t *testing.T, dir string) { writeLogs(t, openStreamFile(t, dir), dir) })
	}
	t.Run("upgraded", func(t *testing.T) {
		dir := unpack(t)
		checkLogs(t, openStreamFile(t, dir), dir)
	})
	t.Run("restored", func(t *testing.T) {
		dir := unpack(t)
		check(t, os.Remove(filepath.Join(dir, "streams.db-marker")))
		checkRestoredLogs(t, openStreamFile(t, dir), dir)
	})
}

func TestPostgresLogsWithMarkerOpen(t *testing.T) { eachLaterRelease(t, checkMarkedPostgresLogs) }

func checkMarkedPostgresLogs(t *testing.T, prefix string) {
	for name, durable := range map[string]bool{"unlogged": false, "durable": true} {
		unpack := func(t *testing.T) string {
			return fixture(t, prefix+"postgres-logs-"+name, func(t *testing.T, dir string) {
				url := testenv.Postgres(t)
				writeLogs(t, openPostgresLogs(t, url, durable), dir)
				dumpPostgres(t, url, dir)
			})
		}
		t.Run(name+"/upgraded", func(t *testing.T) {
			dir := unpack(t)
			url := restorePostgres(t, dir)
			// The marker names its table and transaction, which a dump cannot keep.
			player.ExecPostgres(t, url, `UPDATE tidewire.origin SET relation = tableoid, writer = pg_current_xact_id()::xid`)
			checkLogs(t, openPostgresLogs(t, url, durable), dir)
		})
		t.Run(name+"/restored", func(t *testing.T) {
			dir := unpack(t)
			checkRestoredLogs(t, openPostgresLogs(t, restorePostgres(t, dir), durable), dir)
		})
	}
}

func checkRestoredLogs(t *testing.T, s stream.Store, dir string) {
	checkLogs(t, s, dir, cmpopts.IgnoreFields(stream.Position{}, "Epoch"))
	head, err := s.Head(t.Context(), "complete")
	check(t, err)
	if released := loadWant[map[string]stream.Page](t, dir)["complete"].Head; head.Epoch == released.Epoch {
		t.Errorf("the epoch is still %q, want a new one after a restore", head.Epoch)
	}
}
