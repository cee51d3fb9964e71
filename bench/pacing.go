package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// watchLength is how long a restart or an outage is watched, from the end of the node.
	watchLength  = 75 * time.Second
	outageLength = 32 * time.Second
	// heartbeatTime covers one heartbeat of each socket.
	heartbeatTime = 31 * time.Second
	// returnTime lets all tabs connect to a node that has come back.
	returnTime  = 15 * time.Second
	stallStart  = 15 * time.Second
	stallLength = 10 * time.Second
)

var (
	pacingParts = flag.String("pacing", "slow50,slow200,large,quick,restart,outage",
		"parts of the scenario pacing; also hidden, nodes, routes, farslow, farlarge and stall")
	pacingRows = flag.String("tabs", "none,polling,baseline,live", "rows of each part of the scenario pacing")
)

// tabGroup is a number of tabs that show one page. It has a process, and a row in the table.
type tabGroup struct {
	name     string
	page     *benchPage
	count    int
	isHidden bool
	hasNode  bool // whether it connects to a further node, and not to that of the backend
}

// pacingPart is a workload. The person loads the page of its first group.
type pacingPart struct {
	name    string
	backend pacedBackend
	groups  []tabGroup
	// act makes the writes and the faults of the measured time.
	act      func(context.Context, *pacingTrial) error
	length   time.Duration // of the measurement; zero means 30 s
	idle     time.Duration // for which the tabs are connected before that
	distance time.Duration // in each direction, between the tabs and all servers
	// polls has the intervals of the rows with polling. Zero stands for the interval that makes as
	// many requests as the live tabs have.
	polls []time.Duration
}

func allPacingParts(slow pacedBackend) []pacingPart {
	tabs := func(count int, page *benchPage) []tabGroup {
		return []tabGroup{{name: fmt.Sprint(count), page: page, count: count}}
	}
	fixed, equal := []time.Duration{30 * time.Second, 5 * time.Second}, []time.Duration{0}
	crowd := append(tabs(2000, cardList), tabGroup{name: "20 on a changed page", page: personList, count: 20})
	hidden := append(tabs(50, cardList), tabGroup{name: "200 hidden", page: cardList, count: 200, isHidden: true})
	nodes := append(tabs(100, cardList), tabGroup{name: "100 on node 2", page: cardList, count: 100, hasNode: true})
	routes := append(tabs(200, cheapPage), tabGroup{name: "50 on a route of 5 s", page: slowReport, count: 50})
	steady := writesAt(0.5)
	const far = 150 * time.Millisecond
	return []pacingPart{
		{name: "slow50", backend: slow, groups: tabs(50, cardList), act: steady, polls: fixed},
		{name: "slow200", backend: slow, groups: tabs(200, cardList), act: steady, polls: fixed},
		{name: "large", backend: largeBackend, groups: tabs(busyViewers, cheapPage), act: steady, polls: equal},
		{
			name: "quick", backend: quickBackend, groups: tabs(busyViewers, boardPage),
			act: writesAt(busyWriteRate), polls: equal,
		},
		{name: "restart", backend: slow, groups: crowd, act: restartNode, length: watchLength},
		{name: "outage", backend: slow, groups: crowd, act: killNode, length: watchLength, idle: heartbeatTime},
		{name: "hidden", backend: slow, groups: hidden, act: steady},
		{name: "nodes", backend: slow, groups: nodes, act: steady},
		{name: "routes", backend: largeBackend, groups: routes, act: steady},
		{name: "farslow", backend: slow, groups: tabs(50, cardList), act: steady, distance: far},
		{name: "farlarge", backend: largeBackend, groups: tabs(busyViewers, cheapPage), act: steady, distance: far},
		{
			name: "stall", backend: largeBackend, groups: tabs(busyViewers, cheapPage),
			act: stallBackend, length: 45 * time.Second,
		},
	}
}

// pacing measures what the refreshes of open tabs cost a person who loads pages beside them.
func pacing(ctx context.Context, _ []target) error {
	db, err := prepareEndpoints(ctx)
	if err != nil {
		return err
	}
	defer db.stop()
	slow, err := prepareSlowBackend(ctx, db.url)
	if err != nil {
		return err
	}
	printHeading("Refreshes beside a person's page loads", pacingColumns)
	defer fmt.Println()
	var failures []error
	for _, part := range allPacingParts(slow) {
		if slices.Contains(strings.Split(*pacingParts, ","), part.name) && ctx.Err() == nil {
			failures = append(failures, part.printRows(ctx, db))
		}
	}
	return errors.Join(failures...)
}

// printRows measures the rows of -tabs, each with a new node, backend and copy of the database.
func (part pacingPart) printRows(ctx context.Context, db *postgresStore) error {
	wants := func(row string) bool { return slices.Contains(strings.Split(*pacingRows, ","), row) }
	var failures []error
	measure := func(b binary, groups []tabGroup, poll time.Duration) (perSecond float64) {
		s := indexedKanban()
		s.binaries = []binary{b}
		err := eachTrial(ctx, db, s, func(t *trial) (err error) {
			p := &pacingTrial{trial: t, part: part, poll: poll, writtenAt: map[*benchPage][]time.Time{}}
			perSecond, err = p.run(ctx, db.url, groups)
			return err
		})
		if err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", part.name, err))
		}
		return perSecond
	}
	// The parts with 50 and 200 tabs would have the same row without tabs.
	isRepeated := part.name == "slow200" && strings.Contains(*pacingParts, "slow50")
	if wants("none") && part.polls != nil && !isRepeated {
		measure(currentBinary(), nil, 0)
	}
	for _, poll := range part.polls {
		if wants("polling") && poll > 0 {
			measure(currentBinary(), part.groups, poll)
		}
	}
	for _, b := range slices.Backward(binaries()) {
		row := "live"
		if b.name == "baseline" {
			row = "baseline"
		}
		if !wants(row) {
			continue
		}
		perSecond := measure(b, part.groups, 0)
		if wants("polling") && slices.Contains(part.polls, 0) && perSecond > 0 {
			seconds := float64(part.groups[0].count) / perSecond
			measure(currentBinary(), part.groups, time.Duration(seconds*float64(time.Second)))
		}
	}
	return errors.Join(failures...)
}

// writesAt returns an act that changes each page of a part so many times a second.
func writesAt(rate float64) func(context.Context, *pacingTrial) error {
	return func(ctx context.Context, p *pacingTrial) error {
		var pages []*benchPage
		for _, g := range p.part.groups {
			pages = append(pages, g.page)
		}
		pages = slices.Compact(pages)
		_, err := pacedAt(rate, p.length(), func() error { return p.write(ctx, pages...) })
		return err
	}
}

func restartNode(ctx context.Context, p *pacingTrial) error {
	if err := p.server.terminate(); err != nil {
		return err
	}
	return resumeNode(ctx, p)
}

func killNode(ctx context.Context, p *pacingTrial) error {
	p.server.stop()
	time.Sleep(outageLength)
	return resumeNode(ctx, p)
}

// resumeNode starts the node at its old address, and later changes the page of the second group.
func resumeNode(ctx context.Context, p *pacingTrial) error {
	next, err := p.server.startAgain()
	if err != nil {
		return err
	}
	p.server = next
	time.Sleep(returnTime)
	return p.write(ctx, p.part.groups[1].page)
}

// stallBackend makes the workers of the large backend hang for a while, amid steady writes.
func stallBackend(ctx context.Context, p *pacingTrial) error {
	stalled := make(chan error, 1)
	time.AfterFunc(stallStart, func() {
		_, err := fetch(fmt.Sprintf("%s/stall?ms=%d", p.backend.addr, stallLength.Milliseconds()))
		stalled <- err
	})
	return errors.Join(writesAt(0.5)(ctx, p), <-stalled)
}
