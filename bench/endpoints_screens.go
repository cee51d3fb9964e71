package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/cli/load"
)

const refetchColumns = "screens | writes | requests a second | refetches | for each changed answer | " +
	latencyColumns + " | server CPU ms | database CPU ms | lookups | stale"

// refetch is a request of a screen. The times are in microseconds.
type refetch struct {
	Screen  int
	Start   int64
	Stamp   int64 // the highest in its answer
	Changed bool
}

// endpointScreens are the screens of endpoints/screens.js.
type endpointScreens struct {
	*endpointTrial
	label  string
	script *syncServer
}

// openScreens opens screens that poll, or that use live endpoints if the interval is zero.
func (e *endpointTrial) openScreens(
	ctx context.Context, label string, interval time.Duration,
) (*endpointScreens, error) {
	var screens []record
	for _, board := range e.boards {
		screens = append(screens, record{"url": e.urlOf(board), "token": tokenOf(board.user)})
	}
	settings := record{"tidewire": e.server.addr, "pollMs": interval.Milliseconds(), "screens": screens}
	script, err := startScript(ctx, "screens.js", "/0", settings)
	return &endpointScreens{e, label, script}, err
}

func (e *endpointTrial) measurePolling(ctx context.Context) error {
	s, err := e.openScreens(ctx, "polling", pollInterval)
	if err != nil {
		return err
	}
	defer s.script.stop()
	return s.measureMix(ctx, "their tenants", 0, watchedTenants)
}

func (e *endpointTrial) measureSignals(ctx context.Context, label string) error {
	s, err := e.openScreens(ctx, label, 0)
	if err != nil {
		return err
	}
	defer s.script.stop()
	// The first tickets are signalled when their tables join the feed.
	if err := e.awaitTickets(ctx, len(e.boards)); err != nil {
		return err
	}
	if err := s.measureMix(ctx, "their tenants", 0, watchedTenants); err != nil {
		return err
	}
	if err := e.awaitTickets(ctx, len(e.boards)); err != nil {
		return err
	}
	return s.measureMix(ctx, "other tenants", watchedTenants, allTenants)
}

// measureMix writes the mix to the tenants from first up to end, and prints a row.
func (s *endpointScreens) measureMix(ctx context.Context, tenants string, first, end int) error {
	if _, err := s.takeRefetches(); err != nil {
		return err
	}
	s.writer.first, s.writer.end = first, end
	stamps := map[int][]int64{}
	stamp := func(project int) int64 {
		now := time.Now().UnixMicro()
		stamps[project] = append(stamps[project], now)
		return now
	}
	lookups := s.server.metric("tidewire_endpoint_lookups_total")
	var began time.Time
	c, err := s.measure(ctx, s.label+" "+tenants, func() (int, error) {
		began = time.Now()
		return paced(lengthOr(30*time.Second), func() error {
			statements, err := s.writer.next("mix", stamp)
			if err != nil {
				return err
			}
			return s.db.commit(ctx, statements...)
		})
	})
	if err != nil {
		return err
	}
	time.Sleep(pollInterval + 2*time.Second)
	lookups = s.server.metric("tidewire_endpoint_lookups_total") - lookups
	refetches, err := s.takeRefetches()
	if err != nil {
		return err
	}
	stale, err := s.countStale(ctx)
	if err != nil {
		return err
	}

	count, perChange := countRefetches(refetches, began, began.Add(c.elapsed))
	writes := float64(c.operations)
	fmt.Printf("| %s | %d, %s | %s | %.0f | %s | %s | %s | %s | %s | %d |\n",
		s.name+", "+s.label, c.operations, tenants, figure(count/c.elapsed.Seconds()), count, figure(perChange),
		s.delayCells(stamps, refetches), figure(c.serverMs/writes), figure(c.cpuMs/writes),
		figure(lookups/writes), stale)
	if stale > 0 {
		return fmt.Errorf("%d screens differ from the database", stale)
	}
	return nil
}

// countRefetches returns how many refetches began between two times, and how many that is for each
// changed answer.
func countRefetches(refetches []refetch, from, to time.Time) (count, perChange float64) {
	changed := 0.0
	for _, r := range refetches {
		if r.Start < from.UnixMicro() || r.Start > to.UnixMicro() {
			continue
		}
		count++
		if r.Changed {
			changed++
		}
	}
	if changed == 0 {
		return count, math.NaN()
	}
	return count, count / changed
}

func (s *endpointScreens) takeRefetches() (refetches []refetch, err error) {
	err = fetchJSON(s.script.addr+"/fetches", &refetches)
	return refetches, err
}

// delayCells returns the cells of latencyColumns for the time from each write to the start of the
// first refetch that has it, on each screen of its tenant.
func (s *endpointScreens) delayCells(stamps map[int][]int64, refetches []refetch) string {
	var h load.Histogram
	seen := make([]int64, len(s.boards))
	for _, r := range refetches {
		for _, stamp := range stamps[s.boards[r.Screen].project] {
			if seen[r.Screen] < stamp && stamp <= r.Stamp {
				h.Add(time.Duration(max(0, r.Start-stamp)) * time.Microsecond)
			}
		}
		seen[r.Screen] = max(seen[r.Screen], r.Stamp)
	}
	if h.Count() == 0 {
		return "– | –"
	}
	return figure(ms(h.Quantile(0.5))) + " | " + figure(ms(h.Quantile(0.99)))
}

// countStale returns the number of screens whose rows are not the database's.
func (s *endpointScreens) countStale(ctx context.Context) (stale int, err error) {
	boardOf := boardsOf(ctx, s.db)
	for i, board := range s.boards {
		want, err := boardOf(board)
		if err != nil {
			return 0, err
		}
		var got []record
		if err := fetchJSON(fmt.Sprintf("%s/%d", s.script.addr, i), &got); err != nil {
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
