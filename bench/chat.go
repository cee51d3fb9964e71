package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"
)

var (
	actionNames = flag.String("actions", "idle,post,read,react,mention,status,join,member,channel,open,mix",
		"actions of the scenario chat, in order; also visit, which is open and read together")
	queryNames = flag.String("queries", "messages,sidebar,unread,inbox,people", "queries on each screen of the scenarios chat and chatzero")
)

// singleRate is the actions a second of one kind. They are far enough apart for a server to finish
// one before the next, and close enough for idle time to add little.
const singleRate = 40

var chatApplication = application{input: chatInput, zeroTables: zeroChatTables, zeroRows: tableRows.chatRows}

func chatInput(v view) string {
	if v.input == noInput {
		return "{}"
	}
	return fmt.Sprintf(`{"p":%d}`, v.input)
}

// chatTrial is a trial whose clients have the screen of the team chat.
type chatTrial struct {
	*screenTrial
	driver *chatDriver
}

// chat measures opening the screens, each kind of action on its own, and the mix.
func chat(ctx context.Context, _ []target) error {
	rates := []float64{200, 600}
	if isFlagSet("rate") {
		rates = []float64{*writeRate}
	}
	clients := cmp.Or(*clientCount, 2000)
	return eachChat(ctx, "The chat", chatFor(clients), clients, strings.Split(*queryNames, ","), setup{}, func(c *chatTrial) error {
		for _, action := range strings.Split(*actionNames, ",") {
			if action != "mix" {
				if _, err := c.measureActions(ctx, action, singleRate, lengthOr(4*time.Second)); err != nil {
					return err
				}
				continue
			}
			for _, rate := range rates {
				if _, err := c.measureActions(ctx, action, rate, lengthOr(15*time.Second)); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// chatBesideZero measures the mix at a rate that Zero sustains, without the query that it cannot
// express.
func chatBesideZero(ctx context.Context, _ []target) error {
	rate := rateOr(4)
	queries := slices.DeleteFunc(strings.Split(*queryNames, ","), func(query string) bool { return query == "unread" })
	var names []string
	mixes := map[string]sample{}
	clients := cmp.Or(*clientCount, 200)
	err := eachChat(ctx, "The chat without unread", chatFor(clients), clients, queries, setup{zeroQuery: zeroChatQuery}, func(c *chatTrial) error {
		// Zero compiles its hot code meanwhile.
		if _, _, err := c.act(ctx, "mix", rate, lengthOr(20*time.Second)/4); err != nil {
			return err
		}
		mix, err := c.measureActions(ctx, "mix", rate, lengthOr(50*time.Second))
		names = append(names, c.name)
		mixes[c.name] = mix
		return err
	})
	zero, measured := mixes["zero"]
	if err != nil || !measured {
		return err
	}
	printHeading("The mix, as a share of Zero's", "server | server CPU | database CPU | RSS")
	for _, name := range names[:len(names)-1] {
		own := mixes[name]
		fmt.Printf("| %s | 1/%s | 1/%s | 1/%s |\n", name,
			figure(zero.serverMs/own.serverMs), figure(zero.cpuMs/own.cpuMs), figure(float64(zero.rss)/float64(own.rss)))
	}
	fmt.Println()
	return nil
}

// eachChat opens the screens on each server in turn, calls run, and then compares all screens with
// the database.
func eachChat(ctx context.Context, title string, size chatSize, clients int, queries []string, s setup, run func(*chatTrial) error) error {
	if len(queries) == 0 {
		return errors.New("-queries leaves no query")
	}
	for _, query := range queries {
		if chatStatements[query] == "" {
			return fmt.Errorf("-queries: the chat has no query %q", query)
		}
	}
	db, err := startPostgresStoreWith(ctx, size.schema())
	if err != nil {
		return err
	}
	defer db.stop()
	printHeading(fmt.Sprintf("%s: %d clients with %s", title, clients, strings.Join(queries, ", ")), screenColumns)
	defer fmt.Println()
	s = withChatRules(s)
	return eachTrial(ctx, db, s, func(t *trial) error {
		c := &chatTrial{screenTrial: &screenTrial{trial: t, screens: &screens{server: t.server, app: chatApplication}}}
		defer c.screens.close()
		c.driver, err = newChatDriver(ctx, db, size, c.screens, clients)
		if err != nil {
			return err
		}
		c.perform = c.driver.act
		err := c.measureOpening(ctx, func() error { return c.screens.open(ctx, clients, queries, c.driver.firstInput) })
		if err != nil {
			return err
		}
		if err := run(c); err != nil {
			return err
		}
		return c.screens.verify(ctx, chatRowsOf(ctx, db))
	})
}

func isFlagSet(name string) (set bool) {
	flag.Visit(func(f *flag.Flag) { set = set || f.Name == name })
	return set
}
