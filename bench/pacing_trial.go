package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

const (
	pacingColumns = "part | tabs | refreshed by | load p50 ms | p95 | failed loads | delay p50 s | p99 | " +
		"refreshes a second | in each 5 s | failed | of a tab, p5 | p95 | stale"
	loadsPerSecond = 2
	loadTimeout    = 25 * time.Second
	warmUpTime     = 3 * time.Second
	// catchUpTime is how long a tab may take after the measurement before it counts as stale.
	catchUpTime = 90 * time.Second
	// rateStep is the time for which the column "in each 5 s" has one rate.
	rateStep = 5 * time.Second
)

// browser opens a connection for each request.
var browser = &http.Client{Timeout: loadTimeout, Transport: &http.Transport{DisableKeepAlives: true}}

// pacingTrial is one measurement of a part.
type pacingTrial struct {
	*trial
	part    pacingPart
	poll    time.Duration // zero means that the tabs are live
	backend *syncServer
	began   time.Time
	// writtenAt has the times of each page's writes. The first has revision 1.
	writtenAt map[*benchPage][]time.Time
}

// refresh is a request of a tab of endpoints/tabs.js.
type refresh struct {
	End      int64 // in Unix milliseconds
	Revision int   // that the tab has shown since
	Failed   bool
}

func (p *pacingTrial) length() time.Duration { return lengthOr(cmp.Or(p.part.length, 30*time.Second)) }

// run prints a row for each group, and returns the refreshes a second of all together.
func (p *pacingTrial) run(ctx context.Context, databaseURL string, groups []tabGroup) (perSecond float64, err error) {
	cleanup := &lab{}
	defer cleanup.cleanUp()
	if err := p.server.awaitFollowed(ctx, p.part.backend.tables...); err != nil {
		return 0, err
	}
	p.backend, err = p.part.backend.start(ctx, p.trial, databaseURL)
	if err != nil {
		return 0, err
	}
	defer p.backend.stop()
	if err := p.warmUp(ctx); err != nil {
		return 0, err
	}
	scripts, err := p.openTabs(ctx, cleanup, groups)
	if err != nil {
		return 0, err
	}
	time.Sleep(p.part.idle)

	p.began = time.Now()
	loaded := make(chan string, 1)
	go func() { loaded <- p.loadPages(ctx) }()
	err = p.part.act(ctx, p)
	loadCells := <-loaded
	if err != nil {
		return 0, err
	}

	how := p.name
	if p.poll > 0 {
		how = fmt.Sprintf("polling each %.3g s", p.poll.Seconds())
	}
	if len(groups) == 0 {
		fmt.Printf("| %s | none | | %s | | | | | | | | |\n", p.part.name, loadCells)
	}
	allStale := 0
	for i, g := range groups {
		stale, err := p.catchUp(ctx, scripts[i], g.page)
		if err != nil {
			return 0, err
		}
		var tabs [][]refresh
		if err := fetchJSON(scripts[i].addr+"/refreshes", &tabs); err != nil {
			return 0, err
		}
		rate, rateCells := p.rates(tabs)
		fmt.Printf("| %s | %s | %s | %s | %s | %s | %d |\n",
			p.part.name, g.name, how, loadCells, p.delays(g, tabs), rateCells, stale)
		perSecond += rate
		allStale += stale
	}
	if allStale > 0 {
		return perSecond, fmt.Errorf("%d tabs lack the last write", allStale)
	}
	return perSecond, nil
}

// warmUp lets the backend's workers load their code, and the node its indexes of old rows.
func (p *pacingTrial) warmUp(ctx context.Context) error {
	for began := time.Now(); time.Since(began) < warmUpTime; {
		if err := p.load(ctx, p.part.backend.live); err != nil {
			return err
		}
	}
	return nil
}

// openTabs starts a script for each group, and returns when all live tabs are subscribed and quiet.
func (p *pacingTrial) openTabs(ctx context.Context, cleanup *lab, groups []tabGroup) ([]*syncServer, error) {
	reach := func(s *syncServer) string {
		if p.part.distance == 0 {
			return s.addr
		}
		return testenv.NewProxy(cleanup, s.addr, testenv.ProxyOptions{Delay: p.part.distance}).Addr
	}
	var scripts []*syncServer
	subscribed := map[*syncServer]int{}
	for _, g := range groups {
		node := p.server
		if g.hasNode {
			var err error
			node, err = p.start()
			if err != nil {
				return nil, err
			}
			cleanup.Cleanup(node.stop)
			if err := node.awaitFollowed(ctx, p.part.backend.tables...); err != nil {
				return nil, err
			}
		}
		script, err := p.startScript(ctx, "tabs.js", "/revisions", record{
			"url": "http://" + reach(p.backend) + g.page.path, "socket": reach(node), "count": g.count,
			"cookie": p.part.backend.cookie, "live": p.part.backend.live, "pollMs": p.poll.Milliseconds(),
		})
		if err != nil {
			return nil, err
		}
		cleanup.Cleanup(script.stop)
		scripts = append(scripts, script)
		if p.poll == 0 {
			subscribed[node] += g.count
		}
	}
	for node, count := range subscribed {
		if err := node.awaitTickets(ctx, count); err != nil {
			return nil, err
		}
	}
	for i, g := range groups {
		if !g.isHidden {
			continue
		}
		if _, err := fetch(scripts[i].addr + "/hidden"); err != nil {
			return nil, err
		}
		time.Sleep(time.Second)
	}
	return scripts, nil
}

// write gives some pages their next revision.
func (p *pacingTrial) write(ctx context.Context, pages ...*benchPage) error {
	for _, page := range pages {
		p.writtenAt[page] = append(p.writtenAt[page], time.Now())
		revision := len(p.writtenAt[page])
		update := page.updates[revision%len(page.updates)]
		if err := p.db.commit(ctx, sqlOf(update, fmt.Sprint("rev-", revision))); err != nil {
			return err
		}
	}
	return nil
}

// load requests the person's page, with the header Tidewire-Live unless live is empty.
func (p *pacingTrial) load(ctx context.Context, live string) error {
	url := "http://" + p.backend.addr + p.part.groups[0].page.path
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Accept", "text/html")
	request.Header.Set("Cookie", p.part.backend.cookie)
	if live != "" {
		request.Header.Set("Tidewire-Live", live)
	}
	response, err := browser.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", url, response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

// loadPages acts as the person during the measured time, and returns the cells of the loads. No
// load waits for another, and all rows have them at the same random times. One that fails counts
// with the timeout.
func (p *pacingTrial) loadPages(ctx context.Context) string {
	random := rand.New(rand.NewPCG(1, 5))
	gap := func() time.Duration {
		return time.Duration(random.ExpFloat64() / loadsPerSecond * float64(time.Second))
	}
	var starts []time.Duration
	for at := gap(); at < p.length(); at += gap() {
		starts = append(starts, at)
	}
	took := make([]float64, len(starts))
	var loading sync.WaitGroup
	for n, at := range starts {
		time.Sleep(time.Until(p.began.Add(at)))
		loading.Go(func() {
			start := time.Now()
			took[n] = ms(loadTimeout)
			if p.load(ctx, "") == nil {
				took[n] = ms(time.Since(start))
			}
		})
	}
	loading.Wait()
	time.Sleep(time.Until(p.began.Add(p.length())))
	failed := countIf(took, func(t float64) bool { return t >= ms(loadTimeout) })
	return fmt.Sprintf("%s | %s | %d of %d", figure(rank(took, 0.5)), figure(rank(took, 0.95)), failed, len(took))
}

// catchUp makes the tabs of a script visible, and waits until they show the last write to their
// page. It returns the number of tabs that do not.
func (p *pacingTrial) catchUp(ctx context.Context, script *syncServer, page *benchPage) (stale int, err error) {
	if _, err := fetch(script.addr + "/visible"); err != nil {
		return 0, err
	}
	for deadline := time.Now().Add(catchUpTime); ctx.Err() == nil; time.Sleep(250 * time.Millisecond) {
		var revisions []int
		if err := fetchJSON(script.addr+"/revisions", &revisions); err != nil {
			return 0, err
		}
		stale = countIf(revisions, func(revision int) bool { return revision != len(p.writtenAt[page]) })
		if stale == 0 || time.Now().After(deadline) {
			break
		}
	}
	return stale, ctx.Err()
}

// delays returns the cells for the time from each write until each visible tab has shown it.
func (p *pacingTrial) delays(g tabGroup, tabs [][]refresh) string {
	if g.isHidden {
		return "– | –"
	}
	var seconds []float64
	for _, refreshes := range tabs {
		shown := 0
		for _, r := range refreshes {
			for ; shown < r.Revision; shown++ {
				seconds = append(seconds, time.UnixMilli(r.End).Sub(p.writtenAt[g.page][shown]).Seconds())
			}
		}
	}
	return figure(rank(seconds, 0.5)) + " | " + figure(rank(seconds, 0.99))
}

// rates counts the refreshes that have ended in the measured time. It returns the successful ones
// a second, and the cells from that column to the last but one.
func (p *pacingTrial) rates(tabs [][]refresh) (perSecond float64, cells string) {
	ofTab := make([]float64, len(tabs))
	ofStep := make([]float64, (p.length()+rateStep-1)/rateStep)
	failed := 0
	for tab, refreshes := range tabs {
		for _, r := range refreshes {
			switch at := time.UnixMilli(r.End).Sub(p.began); {
			case at < 0 || at >= p.length():
			case r.Failed:
				failed++
			default:
				ofTab[tab]++
				step := at / rateStep
				ofStep[step] += 1 / min(rateStep, p.length()-step*rateStep).Seconds()
				perSecond += 1 / p.length().Seconds()
			}
		}
	}
	steps := strings.Trim(fmt.Sprintf("%.0f", ofStep), "[]")
	return perSecond, fmt.Sprintf("%s | %s | %d | %.0f | %.0f",
		figure(perSecond), steps, failed, rank(ofTab, 0.05), rank(ofTab, 0.95))
}

// rank returns a quantile of some values by the nearest rank, or NaN if there are none.
func rank(values []float64, quantile float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	return slices.Sorted(slices.Values(values))[int(math.Ceil(quantile*float64(len(values))))-1]
}

func countIf[T any](values []T, matches func(T) bool) (count int) {
	for _, v := range values {
		if matches(v) {
			count++
		}
	}
	return count
}
