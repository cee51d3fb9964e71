package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"
)

const (
	// ticketTurn is how many requests of one kind follow each other, so that their CPU can be read.
	ticketTurn           = 200
	ticketsPerConnection = 10
)

// requestCosts is what the requests of one kind have taken.
type requestCosts struct {
	took            []time.Duration
	server, backend time.Duration // CPU
}

func (c *requestCosts) median() float64 {
	return ms(slices.Sorted(slices.Values(c.took))[len(c.took)/2])
}

// measureTickets requests each board with and without a ticket, in turns. The first round only
// warms the backend up.
func (e *endpointTrial) measureTickets(ctx context.Context, viewers []kanbanViewer) error {
	var plain, live requestCosts
	var tickets []string
	for _, round := range []string{"warm-up", "tickets"} {
		plain, live, tickets = requestCosts{}, requestCosts{}, nil
		err := e.server.profiled(round, func() error {
			for turn := range slices.Chunk(viewers, ticketTurn) {
				if _, err := e.requestEach(ctx, turn, false, &plain); err != nil {
					return err
				}
				issued, err := e.requestEach(ctx, turn, true, &live)
				if err != nil {
					return err
				}
				tickets = append(tickets, issued...)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	heap, err := e.heapPerTicket(ctx, tickets)
	if err != nil {
		return err
	}
	each := func(cpu time.Duration) string { return figure(ms(cpu) / float64(len(viewers))) }
	fmt.Println()
	printHeading("Tickets of "+e.name,
		"p50 ms without | added | backend CPU ms without | added | server CPU ms | characters | bytes of heap")
	fmt.Printf("| %s | %s | %s | %s | %s | %d | %d |\n", figure(plain.median()), figure(live.median()-plain.median()),
		each(plain.backend), each(live.backend-plain.backend), each(live.server-plain.server), len(tickets[0]), heap)
	return nil
}

// requestEach reads some boards, adds that to the costs, and returns their tickets.
func (e *endpointTrial) requestEach(
	ctx context.Context, viewers []kanbanViewer, isLive bool, costs *requestCosts,
) (tickets []string, err error) {
	serverBefore, _ := treeUsage(e.server.pid)
	backendBefore, _ := treeUsage(e.backend.pid)
	for _, v := range viewers {
		start := time.Now()
		ticket, err := e.request(ctx, v, isLive)
		if err != nil {
			return nil, err
		}
		costs.took = append(costs.took, time.Since(start))
		tickets = append(tickets, ticket)
	}
	server, _ := treeUsage(e.server.pid)
	backend, _ := treeUsage(e.backend.pid)
	costs.server += server - serverBefore
	costs.backend += backend - backendBefore
	return tickets, nil
}

// request reads a board, and returns its ticket if it asks for one.
func (e *endpointTrial) request(ctx context.Context, v kanbanViewer, isLive bool) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, e.urlOf(v), nil)
	if err != nil {
		return "", err
	}
	if isLive {
		request.Header.Set("Tidewire-Live", "1")
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()
	ticket := response.Header.Get("Tidewire-Ticket")
	if response.StatusCode != http.StatusOK || isLive && (ticket == "" || ticket == "none") {
		return "", fmt.Errorf("%s: %s, with the ticket %q", request.URL, response.Status, ticket)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return ticket, err
}

// heapPerTicket opens a connection for each ticket, and returns by how much the live heap then
// grows for each waiting ticket. A connection has the tickets of several boards.
func (e *endpointTrial) heapPerTicket(ctx context.Context, tickets []string) (int, error) {
	var pages []*ticketPage
	for user := range tickets {
		p, err := e.openPage(ctx, user)
		if err != nil {
			return 0, err
		}
		defer p.close()
		pages = append(pages, p)
	}
	heapWith := func(count int) (int, error) {
		err := e.server.awaitTickets(ctx, count)
		e.server.liveHeap() // Pools are emptied only by a second collection.
		return e.server.liveHeap(), err
	}
	before, err := heapWith(0)
	if err != nil {
		return 0, err
	}
	count := len(pages) * ticketsPerConnection
	for n := range count {
		if _, err := pages[n/ticketsPerConnection].subscribe(tickets[n%len(tickets)]); err != nil {
			return 0, err
		}
	}
	after, err := heapWith(count)
	return (after - before) / count, err
}
