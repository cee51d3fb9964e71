package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/cli/load"
)

const (
	// reconnectWindow is the default of timing.drain_window, over which a node spreads its clients.
	reconnectWindow = 5 * time.Second
	firstCallers    = 32
)

// wikiRestart measures the first callers of a mutation, and the return of users after a restart.
func wikiRestart(ctx context.Context, _ []target) error {
	clients, pages := cmp.Or(*clientCount, 1000), 20_000
	if isFlagSet("pages") {
		pages = max(*pageCount, leastPages)
	}
	db, err := startPostgresStoreWith(ctx, wikiSchemaFor(pages, clients))
	if err != nil {
		return err
	}
	defer db.stop()
	printHeading(fmt.Sprintf("A restart of the wiki: %d clients, %d pages", clients, pages),
		"server | event | all done s | wait p50 / p99 ms | server CPU s | database CPU s | statements | MB sent | RSS MB")
	defer fmt.Println()
	// The records of documents must outlast the server, as they do in production.
	dir, err := os.MkdirTemp("", "tidewire-bench-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	store := fmt.Sprintf("objects: %q", "sqlite:"+filepath.Join(dir, "objects.db"))
	config := strings.Replace(configOf("wiki", "wiki_recipe", "wiki_rename"), "objects: memory", store, 1)
	return eachTrial(ctx, db, setup{config: config, distant: true}, func(t *trial) error {
		err := t.restartWiki(ctx, clients)
		t.server.stop()
		return errors.Join(err, os.RemoveAll(dir), os.Mkdir(dir, 0o700)) // The next server starts afresh.
	})
}

func (t *trial) restartWiki(ctx context.Context, clients int) error {
	data, err := readWiki(ctx, t.db, false)
	if err != nil {
		return err
	}
	s := &screens{server: t.server, app: wikiApplication}
	defer s.close()
	ctx, closeDocuments := context.WithCancel(ctx)
	defer closeDocuments()
	d := newWikiDriver(t.db, data, s, clients)
	d.documents = make([]*document, clients)
	w := &wikiTrial{&screenTrial{t, s, d.act}, wikiRun{form: "recipe"}, d}
	if err := w.writeDocuments(ctx); err != nil {
		return err
	}
	for _, label := range []string{"first callers", "second callers", "third callers"} {
		if err := w.measureWaits(ctx, label, func() error { return w.renameAtOnce(ctx, label) }); err != nil {
			return err
		}
	}
	if err := d.openScreens(ctx); err != nil {
		return err
	}
	for _, document := range d.documents {
		document.close()
	}
	s.close()
	if err := t.restart(); err != nil {
		return err
	}
	s.server = t.server
	s.closing.Store(false)
	reopenDocument := func(user int) { d.documents[user] = s.openDocument(ctx, user, d.open[user]) }
	if err := w.measureWaits(ctx, "restart", func() error { return s.reconnect(ctx, reopenDocument) }); err != nil {
		return err
	}
	return w.verify(ctx)
}

// measureWaits prints the whole cost of work, and how long its users have waited.
func (w *wikiTrial) measureWaits(ctx context.Context, label string, work func() error) error {
	s := w.screens
	s.waits.Reset()
	s.received.Store(0)
	c, err := w.measure(ctx, label, func() (int, error) { return 1, work() })
	if err != nil {
		return fmt.Errorf("%s: %w", label, err)
	}
	fmt.Printf("| %s | %s | %s | %s | %s | %s | %.0f | %s | %d |\n", w.name, label, figure(c.elapsed.Seconds()), quantileCell(&s.waits),
		figure(c.serverMs/1000), figure(c.cpuMs/1000), c.statements, figure(float64(s.received.Load())/1e6), c.rss/1e6)
	return nil
}

// renameAtOnce lets [firstCallers] users each rename a page that they may edit.
func (w *wikiTrial) renameAtOnce(ctx context.Context, title string) error {
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	tree := w.driver.tree
	var all sync.WaitGroup
	errs := make([]error, firstCallers)
	for user := range firstCallers {
		page := w.driver.pickPage(func(page int) bool { return tree.sees(user, page) && tree[page].permissions[user] == mayEdit })
		input := fmt.Sprintf(`{"id":"%d","title":%q}`, page, title)
		all.Go(func() {
			errs[user] = timed(&w.screens.waits, func() error { return mutate(ctx, client, w.server.addr, tokenOf(user), "rename", input) })
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

func timed(times *load.Histogram, call func() error) error {
	start := time.Now()
	err := call()
	times.Add(time.Since(start))
	return err
}
