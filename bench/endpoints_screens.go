package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/cli/load"
)

const refetchColumns = "screens | server | requests a second | in the last third | signals a second | " +
	"for each changed answer | " + latencyColumns + " | CPU ms a second: server | backend | database | stale"

// workload has open boards, and the mix of writes to their tenants.
type workload struct {
	name      string
	viewers   []kanbanViewer
	tenants   int
	writeRate float64
}

// refetch is a request of a screen.
type refetch struct {
	Start   int64 // in Unix microseconds
	Changed bool
	Titles  []string // that the screen's previous answer lacked
}

// measureScreens opens the screens of endpoints/screens.js, writes the mix, and prints a row. The
// screens poll, or use live endpoints if the interval is zero.
func (e *endpointTrial) measureScreens(ctx context.Context, w workload, interval time.Duration) error {
	label := w.name + ", live"
	if interval > 0 {
		label = w.name + ", polling"
	}
	script, err := e.openScreens(ctx, w.viewers, interval)
	if err != nil {
		return err
	}
	defer script.stop()

	signals := e.server.metric("tidewire_endpoint_signals_total")
	backendBefore, _ := treeUsage(e.backend.pid)
	began := time.Now()
	writtenAt := map[string]int64{}
	random := rand.New(rand.NewPCG(1, 3))
	c, err := e.measure(ctx, label, func() (int, error) {
		return pacedAt(w.writeRate, lengthOr(30*time.Second), func() error {
			statements := e.writer.next(random.IntN(w.tenants))
			writtenAt[e.writer.lastText()] = time.Now().UnixMicro()
			return e.db.commit(ctx, statements...)
		})
	})
	if err != nil {
		return err
	}
	signals = e.server.metric("tidewire_endpoint_signals_total") - signals
	backendAfter, _ := treeUsage(e.backend.pid)

	stale, err := e.countStale(ctx, script, w.viewers)
	if err != nil {
		return err
	}
	var refetches []refetch
	if err := fetchJSON(script.addr+"/fetches", &refetches); err != nil {
		return err
	}
	seconds := c.elapsed.Seconds()
	ended := began.Add(c.elapsed)
	count, changed := countRefetches(refetches, began, ended)
	late, _ := countRefetches(refetches, ended.Add(-c.elapsed/3), ended)
	fmt.Printf("| %s | %s | %s | %s | %s | %s | %s | %s | %s | %s | %d |\n",
		label, e.name, figure(count/seconds), figure(3*late/seconds), figure(signals/seconds),
		figure(count/changed), delayCells(writtenAt, refetches),
		figure(c.serverMs/seconds), figure(ms(backendAfter-backendBefore)/seconds), figure(c.cpuMs/seconds), stale)
	if stale > 0 {
		return fmt.Errorf("%d screens differ from the database", stale)
	}
	return nil
}

// openScreens returns when all screens have their rows, and live ones a ticket that lasts.
func (e *endpointTrial) openScreens(
	ctx context.Context, viewers []kanbanViewer, interval time.Duration,
) (*syncServer, error) {
	var screens []record
	for _, v := range viewers {
		screens = append(screens, record{"url": e.urlOf(v), "token": tokenOf(v.user)})
	}
	settings := record{"pollMs": interval.Milliseconds(), "screens": screens}
	script, err := e.startScript(ctx, "screens.js", "/0", settings)
	if err != nil || interval > 0 {
		return script, err
	}
	if err := e.server.awaitTickets(ctx, len(viewers)); err != nil {
		script.stop()
		return nil, err
	}
	return script, nil
}

// countRefetches returns how many refetches began between two times, and how many of them brought a
// changed answer.
func countRefetches(refetches []refetch, from, to time.Time) (count, changed float64) {
	for _, r := range refetches {
		if r.Start < from.UnixMicro() || r.Start > to.UnixMicro() {
			continue
		}
		count++
		if r.Changed {
			changed++
		}
	}
	return count, changed
}

// delayCells returns the cells of latencyColumns for the time from the write of a card's title to
// the start of the first refetch that has it, on each screen.
func delayCells(writtenAt map[string]int64, refetches []refetch) string {
	var h load.Histogram
	for _, r := range refetches {
		for _, title := range r.Titles {
			if at, isWritten := writtenAt[title]; isWritten {
				h.Add(time.Duration(max(0, r.Start-at)) * time.Microsecond)
			}
		}
	}
	return figure(ms(h.Quantile(0.5))) + " | " + figure(ms(h.Quantile(0.99)))
}

// countStale returns the number of screens whose rows differ from their endpoint's, once the queue
// of signals is empty and each screen has had the time to poll.
func (e *endpointTrial) countStale(ctx context.Context, script *syncServer, viewers []kanbanViewer) (int, error) {
	err := until(ctx, "the last signal", patience, func() bool {
		return e.server.metric("tidewire_endpoint_delayed_signals") == 0
	})
	if err != nil {
		return 0, err
	}
	time.Sleep(pollInterval + 2*time.Second)
	stale := 0
	for i, v := range viewers {
		var got, want []record
		if err := fetchJSON(strings.TrimPrefix(e.urlOf(v), "http://"), &want); err != nil {
			return 0, err
		}
		if err := fetchJSON(fmt.Sprintf("%s/%d", script.addr, i), &got); err != nil {
			return 0, err
		}
		if !slices.EqualFunc(got, want, sameRecord) {
			stale++
		}
	}
	return stale, nil
}

// fetchJSON decodes the body of a successful GET.
func fetchJSON(address string, into any) error {
	body, err := fetch(address)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, into)
}
