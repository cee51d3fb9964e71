package mysql_test

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/internal/testenv/feedtest"
	"github.com/tidewire/tidewire/storage/mysql"
)

// The server delays each group of commits after it has sent them to the feed, so that most
// snapshots are taken while the log is ahead of the tables. Each transaction inserts one row, and a
// fence must therefore include as many as its snapshot has rows.
func TestFencesAreExactWhileCommitsAreInFlight(t *testing.T) {
	t.Parallel()
	if isMariaDB(t, app.NewDatabase(t, app.MySQL).SQL) {
		t.Skip("MariaDB reports the place of its last visible commit")
	}
	server, db := ownServer(t, "--gtid-mode=OFF", "--enforce-gtid-consistency=OFF",
		"--performance-schema=OFF", "--binlog-group-commit-sync-delay=3000")
	run(t, db, items+reader+"CREATE TABLE notes (id int) ENGINE=MyISAM; CREATE TABLE others (id int)")
	adapter := openAdapter(t, mysql.Options{URL: "mysql://reader@" + server.Addr + "/shop"})
	table, err := adapter.Table(t.Context(), public("items"))
	must(t, err)
	r := feedtest.NewRecorder()
	r.Start(t, adapter)

	writing, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	const insert = "INSERT INTO items (id) VALUES (%d)"
	writes := []string{
		insert, insert, insert, insert + "; DO sleep(0.01)", "INSERT INTO others VALUES (%d)",
		"INSERT INTO notes VALUES (%d)",
	}
	for writer, write := range writes {
		writers.Go(func() {
			for id := writer; writing.Err() == nil; id += len(writes) {
				if _, err := db.Exec(fmt.Sprintf(write, id)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	type reading struct {
		fence feed.Fence
		rows  int
	}
	var readings []reading
	for _, change := range []string{
		"DO 0", "SET GLOBAL gtid_mode = OFF_PERMISSIVE", "SET GLOBAL gtid_mode = ON_PERMISSIVE",
	} {
		run(t, db, change)
		for range testenv.Size(25, 500) {
			must(t, adapter.Read(t.Context(), func(s feed.Snapshot) error {
				rows, err := selectAll(t.Context(), s, table)
				readings = append(readings, reading{s.Fence(), len(rows)})
				return err
			}))
		}
	}
	stop()
	writers.Wait()
	must(t, adapter.Probe(t.Context()))
	txs := r.Until(t, "one reset", func(resets []string, _ []*feed.Tx) bool { return len(resets) == 1 })
	for i, read := range readings {
		included := 0
		for included < len(txs) && read.fence.Includes(txs[included]) {
			included++
		}
		if included != read.rows {
			t.Errorf("read %d has %d rows, and its fence includes %d", i, read.rows, included)
		}
	}
}
