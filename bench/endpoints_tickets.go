package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/gorilla/websocket"
)

const ticketsPerConnection = 10

// measureTickets requests each board with and without a ticket, one request at a time, and then
// measures the heap of those tickets.
func (e *endpointTrial) measureTickets(ctx context.Context) error {
	if err := e.awaitTickets(ctx, 0); err != nil {
		return err
	}
	var tickets []string
	took := map[bool][]time.Duration{}
	c, err := e.measure(ctx, "tickets", func() (int, error) {
		for i, board := range e.boards {
			// The second request finds the caches warm, so the two kinds take turns to be first.
			for _, isLive := range []bool{i%2 == 0, i%2 != 0} {
				start := time.Now()
				ticket, err := e.request(ctx, board, isLive)
				if err != nil {
					return 0, err
				}
				took[isLive] = append(took[isLive], time.Since(start))
				if isLive {
					tickets = append(tickets, ticket)
				}
			}
		}
		return len(tickets), nil
	})
	if err != nil {
		return err
	}
	heap, err := e.heapPerTicket(ctx, tickets)
	if err != nil {
		return err
	}
	median := func(all []time.Duration) float64 { return ms(slices.Sorted(slices.Values(all))[len(all)/2]) }
	plain, live := median(took[false]), median(took[true])
	printHeading("Tickets", "p50 ms without | with | added | server CPU ms | characters | bytes of heap")
	fmt.Printf("| %s | %s | %s | %s | %d | %d |\n\n", figure(plain), figure(live), figure(live-plain),
		figure(c.serverMs/float64(len(tickets))), len(tickets[0]), heap)
	return nil
}

// request reads a board, and returns its ticket if it asks for one.
func (e *endpointTrial) request(ctx context.Context, board subscription, isLive bool) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, e.urlOf(board), nil)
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

// heapPerTicket opens a connection for each board, and returns by how much the live heap then grows
// for each waiting ticket. A connection has the tickets of several boards.
func (e *endpointTrial) heapPerTicket(ctx context.Context, tickets []string) (int, error) {
	var sockets []*socket
	for _, board := range e.boards {
		url, subprotocols, say := e.server.connect(e.server.addr, board)
		conn, _, err := (&websocket.Dialer{Subprotocols: subprotocols}).DialContext(ctx, url, nil)
		if err != nil {
			return 0, err
		}
		defer func() { _ = conn.Close() }()
		s := &socket{conn: conn}
		if err := s.send(say[0]); err != nil {
			return 0, err
		}
		sockets = append(sockets, s)
	}
	heapWith := func(count int) (int, error) {
		err := e.awaitTickets(ctx, count)
		e.server.liveHeap() // Pools are emptied only by a second collection.
		return e.server.liveHeap(), err
	}
	before, err := heapWith(0)
	if err != nil {
		return 0, err
	}
	count := len(sockets) * ticketsPerConnection
	for n := range count {
		frame := fmt.Sprintf(`{"type":"subscribe","sid":"%d","ticket":%q}`, n, tickets[n%len(tickets)])
		if err := sockets[n/ticketsPerConnection].send(frame); err != nil {
			return 0, err
		}
	}
	after, err := heapWith(count)
	return (after - before) / count, err
}
