package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tidewire/tidewire/internal/cli/load"
)

const (
	restartTickets = 50_000
	ticketsPerPage = 250
	// restartWatch is how long the signals after a restart are counted.
	restartWatch = time.Minute
)

// measureDelayAcrossNodes gets its tickets from another node than the page's.
func measureDelayAcrossNodes(ctx context.Context, p *ticketPage, report kanbanRow) error {
	second, err := p.start()
	if err != nil {
		return err
	}
	defer second.stop()
	if err := second.awaitFollowed(ctx, kanbanTables...); err != nil {
		return err
	}
	p.issuer = second
	return measureDelay(ctx, p, func(measure, result string) { report(measure+", on two nodes", result) })
}

// measureDelay writes the mix at -rate to tenants without a page. Each fifth write instead renames
// a card on the open board, and waits for the signal.
func measureDelay(ctx context.Context, p *ticketPage, report kanbanRow) error {
	board := sqlOf(kanbanReads[0], "w0")
	// The first ticket makes the server load its indexes of old rows, and may then be signalled.
	if _, err := p.watch(ctx, board); err != nil {
		return err
	}
	time.Sleep(settleTime)
	sid, err := p.watch(ctx, board)
	if err != nil {
		return err
	}
	writer := newKanbanWriter()
	var signals, tickets load.Histogram
	rename := func() error {
		if p.server.metric("tidewire_endpoint_subscriptions") == 0 {
			return errors.New("the board has been signalled before its write")
		}
		if err := p.db.commit(ctx, sqlOf("UPDATE card SET title = $1 WHERE id = 1", writer.lastText())); err != nil {
			return err
		}
		committed := time.Now()
		if err := p.await(sid); err != nil {
			return err
		}
		signalled := time.Now()
		signals.Add(signalled.Sub(committed))
		sid, err = p.watch(ctx, board)
		tickets.Add(time.Since(signalled))
		return err
	}
	writes := 0
	c, err := p.measure(ctx, "delay", func() (int, error) {
		return paced(lengthOr(30*time.Second), func() error {
			writes++
			if writes%5 == 0 {
				return rename()
			}
			return p.db.commit(ctx, writer.next(1+writes%(kanbanTenants-1))...)
		})
	})
	if err != nil {
		return err
	}
	report("From a commit to its signal, p50 / p99", fmt.Sprintf("%s / %s ms",
		figure(ms(signals.Quantile(0.5))), figure(ms(signals.Quantile(0.99)))))
	report("Getting a ticket, p50", figure(ms(tickets.Quantile(0.5)))+" ms")
	report("Server CPU for a write", figure(c.serverMs/float64(c.operations))+" ms")
	return nil
}

// measureTicketsAfterRestart presents the tickets of a stopped server to its successor, which must
// signal them all. No page refetches, so a share of the backend would stay at its least. The server
// therefore has a fixed rate that it cannot reach.
func measureTicketsAfterRestart(ctx context.Context, first *ticketPage, report kanbanRow) error {
	var tickets []string
	for tenant := range kanbanTenants {
		issued, err := first.server.ticketOf(ctx, sqlOf(kanbanReads[0], fmt.Sprint("w", tenant)))
		if err != nil {
			return err
		}
		tickets = append(tickets, issued.Ticket)
	}
	if err := first.restart(); err != nil {
		return err
	}
	began := time.Now()
	for user := range restartTickets / ticketsPerPage {
		p, err := first.openPage(ctx, user)
		if err != nil {
			return err
		}
		defer p.close()
		for n := range ticketsPerPage {
			if _, err := p.subscribe(tickets[(user+n)%len(tickets)]); err != nil {
				return err
			}
		}
	}
	signalled := 0.0
	for signalled < restartTickets && time.Since(began) < restartWatch {
		time.Sleep(100 * time.Millisecond)
		signalled = first.server.metric("tidewire_endpoint_signals_total")
	}
	report(fmt.Sprintf("Signals for %d tickets after a restart", restartTickets),
		fmt.Sprintf("%.0f in %s s", signalled, figure(time.Since(began).Seconds())))
	return nil
}
