package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// chatWithKeptResults measures what it costs when every user keeps the channels that they have
// closed, as a client with the option instant does.
func chatWithKeptResults(ctx context.Context, _ []target) error {
	clients := cmp.Or(*clientCount, 800)
	for _, kept := range []int{0, 4, 8, 12} {
		run := func(c *chatTrial) error {
			for user := range clients {
				if err := c.keepChannels(ctx, user, kept); err != nil {
					return err
				}
			}
			_, err := c.measureActions(ctx, "post", singleRate, lengthOr(10*time.Second))
			return err
		}
		title := fmt.Sprintf("%d kept results", kept)
		if err := eachChat(ctx, title, chatFor(clients), clients, strings.Split(*queryNames, ","), setup{}, run); err != nil {
			return err
		}
	}
	return nil
}

// keepChannels opens channels beside the one on a user's screen, and marks them as spare.
func (c *chatTrial) keepChannels(ctx context.Context, user, count int) error {
	u, page := c.driver.users[user], c.screens.all[user]
	channels := slices.Concat(u.joined, c.driver.joinable(user))
	channels = slices.DeleteFunc(channels, func(channel int) bool { return channel == u.open })
	var say []string
	page.mu.Lock()
	for _, channel := range channels[:count] {
		v := page.newViewLocked("messages", channel)
		say = append(say, page.protocol.(*tidewireScreen).subscribe(v), fmt.Sprintf(`{"type":"spare","sid":%q,"spare":true}`, v.id))
	}
	page.mu.Unlock()
	if err := page.sendAll(say); err != nil {
		return err
	}
	if user%openingAtOnce == 0 || user == len(c.screens.all)-1 {
		return c.screens.awaitAll(ctx)
	}
	return nil
}
