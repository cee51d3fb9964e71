package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

var companySizes = flag.String("companies", "0,1600,50000",
	"people in the one company of the scenarios company and companyzero; 0 means only workspaces of 40")

// companyID is the workspace of the company.
const companyID = -1

// companySchema puts the chat into one company, and leaves every screen as it is. The company has
// all channels and all people. The workspaces of 40 remain as its teams, which the query people
// shows. Further people, and a channel for every two of them, appear on no screen.
const companySchema = `;
INSERT INTO workspace VALUES (-1);
UPDATE channel SET workspace_id = -1;
INSERT INTO person SELECT -p, 'Person ' || -p, 'available' FROM generate_series(1, {others}) p;
INSERT INTO channel SELECT -c, -1, 'channel' || -c, c % 5 = 0 FROM generate_series(1, {others} / 2) c;
INSERT INTO member SELECT -1, id FROM person`

// company measures the same screens in small workspaces and in one large company: opening them,
// changes that appear on none, the mix while people are hired, and memory after five minutes.
func company(ctx context.Context, _ []target) error {
	rate := rateOr(200)
	return eachCompany(ctx, 1600, strings.Split(*queryNames, ","), setup{}, func(c *chatTrial) error {
		if _, err := c.measureActions(ctx, "post", singleRate, 5*time.Second); err != nil {
			return err
		}
		if _, err := c.measureActions(ctx, "mix", rate, lengthOr(5*time.Minute)); err != nil {
			return err
		}
		if err := c.measureUnseenChanges(ctx); err != nil {
			return err
		}
		c.driver.hireEvery = int(rate)
		_, err := c.measureActions(ctx, "hiring", rate, 10*time.Second)
		return err
	})
}

// companyBesideZero measures opening and the changes on no screen, without the query that Zero
// cannot express. It measures the changes twice, because the first ones find Zero's code cold.
func companyBesideZero(ctx context.Context, _ []target) error {
	queries := slices.DeleteFunc(strings.Split(*queryNames, ","), func(query string) bool { return query == "unread" })
	run := func(c *chatTrial) error {
		if err := c.measureUnseenChanges(ctx); err != nil {
			return err
		}
		return c.measureUnseenChanges(ctx)
	}
	return eachCompany(ctx, 200, queries, setup{zeroQuery: zeroChatQuery}, run)
}

func eachCompany(ctx context.Context, clients int, queries []string, s setup, run func(*chatTrial) error) error {
	clients = cmp.Or(*clientCount, clients)
	for text := range strings.SplitSeq(*companySizes, ",") {
		people, err := strconv.Atoi(text)
		if err != nil {
			return fmt.Errorf("-companies: %w", err)
		}
		size := chatFor(clients)
		size.company = people
		title := fmt.Sprintf("One company of %d", max(people, size.people()))
		if people == 0 {
			title = "Workspaces of 40"
		}
		if err := eachChat(ctx, title, size, clients, queries, s, run); err != nil {
			return err
		}
	}
	return nil
}

// measureUnseenChanges measures new channels and colleagues, one at a time, for about three seconds
// each. No frame says when the server has finished one, so it waits until the server is idle.
func (c *chatTrial) measureUnseenChanges(ctx context.Context) error {
	for _, action := range []string{"idle", "channel", "hire"} {
		if err := c.measureSingly(ctx, action, action, c.awaitIdleServer); err != nil {
			return err
		}
	}
	return nil
}

// addChannel adds a public channel that nobody has joined.
func (d *chatDriver) addChannel(ctx context.Context, user int) error {
	workspace := workspaceOf(user)
	if d.inCompany {
		workspace = companyID
	}
	id := d.nextChannel
	d.nextChannel++
	return d.db.commit(ctx, sqlOf(`INSERT INTO channel VALUES ($1, $2, 'new', false)`, id, workspace))
}

// hire adds a person to the company, but to no team. A small workspace shows each of its members.
func (d *chatDriver) hire(ctx context.Context, user int) error {
	if !d.inCompany {
		return d.addMember(ctx, user)
	}
	person := d.nextPerson
	d.nextPerson++
	return d.db.commit(ctx,
		sqlOf(`INSERT INTO person VALUES ($1, $2, 'available')`, person, fmt.Sprint("Person ", person)),
		sqlOf(`INSERT INTO member VALUES ($1, $2)`, companyID, person),
	)
}

// liveHeap returns the bytes that survive a collection, which a heap profile causes. It returns
// zero if the server does not tell.
func (s *syncServer) liveHeap() int {
	if _, isTidewire := s.protocol.(tidewireProtocol); !isTidewire {
		return 0
	}
	if s.getAsAdmin("/v1/profiles/heap") == nil {
		return 0
	}
	return int(s.metric("go_memstats_heap_alloc_bytes"))
}

// metric returns one of Tidewire's metrics, or zero if the server does not tell.
func (s *syncServer) metric(name string) float64 {
	_, rest, _ := strings.Cut(string(s.getAsAdmin("/metrics")), "\n"+name+" ")
	value, _ := strconv.ParseFloat(string(upTo([]byte(rest), '\n')), 64)
	return value
}

// getAsAdmin returns the body of a response, or nil if the request fails.
func (s *syncServer) getAsAdmin(path string) []byte {
	request, _ := http.NewRequest(http.MethodGet, "http://"+s.addr+path, nil) // The URL is valid.
	request.Header.Set("Authorization", "Bearer bench-admin-key-of-at-least-32-bytes")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return nil
	}
	return body
}

// rateOr returns -rate if it was given, or else a scenario's default.
func rateOr(standard float64) float64 {
	if isFlagSet("rate") {
		return *writeRate
	}
	return standard
}
