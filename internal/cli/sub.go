package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/wire"
)

type subCmd struct {
	remote

	Channel  string  `arg:"" help:"The channel."`
	Presence bool    `help:"Print presence and state changes."`
	Join     string  `help:"Join the channel's presence with this JSON data." placeholder:"JSON"`
	Count    int     `short:"n" help:"Exit after this many messages." placeholder:"N"`
	Last     int     `help:"Replay up to this many recent messages from history." placeholder:"N"`
	Since    *uint64 `help:"Replay messages after this offset." placeholder:"OFFSET"`
	Epoch    string  `help:"The epoch of --since. By default, any." placeholder:"EPOCH"`
}

// subLine is what sub prints for everything but a roster.
type subLine struct {
	Type    string          `json:"type"`
	Channel string          `json:"channel"`
	ID      string          `json:"id,omitempty"`
	Key     string          `json:"key,omitempty"`
	From    *wire.From      `json:"from,omitempty"`
	Count   uint64          `json:"count,omitempty"`
	Offset  uint64          `json:"offset,omitempty"`
	Epoch   string          `json:"epoch,omitempty"`
	Member  string          `json:"member,omitempty"`
	Session string          `json:"session,omitempty"`
	Data    json.RawMessage `json:"data,omitempty"`
}

// lostLine is what sub prints where messages of a channel with history may be missing. The count is
// zero if it is not known.
type lostLine struct {
	Type    string   `json:"type"`
	Channel string   `json:"channel"`
	Lost    lostPart `json:"lost"`
}

type lostPart struct {
	Count uint64          `json:"count"`
	From  client.Position `json:"from"`
	To    client.Position `json:"to"`
}

// rosterLine is what sub prints for a roster.
type rosterLine struct {
	Type    string        `json:"type"`
	Channel string        `json:"channel"`
	Version uint64        `json:"version"`
	Total   int           `json:"total"`
	Members []wire.Member `json:"members"`
}

// Run prints messages until ctx ends, the count is reached, or the server refuses the client for
// good.
func (c *subCmd) Run(ctx context.Context, p *program) error {
	c.resolve(p)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	end := func(err error) { cancel(&stopped{err}) }
	away := &absence{most: c.RetryFor, end: end}
	defer away.ends()
	conn, err := c.connect(p, away)
	if err != nil {
		return err
	}
	opts, err := c.options(p, away)
	if err != nil {
		return err
	}
	if _, err := conn.Subscribe(c.Channel, opts); err != nil {
		return &usageError{err}
	}
	return runUntilStopped(ctx, conn)
}

func (c *subCmd) options(p *program, away *absence) (client.SubscribeOptions, error) {
	seen, end := 0, away.end
	// more messages may come while the connection closes
	over := func() bool { return c.Count > 0 && seen >= c.Count }
	print := func(line any) {
		if err := printLine(p, line); err != nil {
			end(err)
		}
	}
	opts := client.SubscribeOptions{
		Last: c.Last,
		OnMessage: func(m client.Message) {
			if over() {
				return
			}
			print(subLine{Type: wire.TypeMessage, Channel: m.Channel, ID: m.ID, Key: m.Key, From: m.From, Offset: m.Offset, Epoch: m.Epoch, Data: m.Data})
			if seen++; over() {
				end(nil)
			}
		},
		OnLost: func(l client.Lost) {
			print(lostLine{Type: "lost", Channel: c.Channel, Lost: lostPart(l)})
		},
		OnSkipped: func(n uint64) { print(subLine{Type: wire.TypeSkipped, Channel: c.Channel, Count: n}) },
		OnRefused: func(e *wire.Error) {
			if e.Retry == 0 {
				end(e)
			}
			away.begins(e)
		},
		OnSubscribed: func(client.Subscribed) { away.ends() },
	}
	switch {
	case c.Last < 0:
		return opts, &usageError{errors.New("--last must not be negative")}
	case c.Last > 0 && c.Since != nil:
		return opts, &usageError{errors.New("--last and --since: want one of them")}
	case c.Epoch != "" && c.Since == nil:
		return opts, &usageError{errors.New("--epoch needs --since")}
	case c.Since != nil:
		opts.Since = &client.Position{Offset: *c.Since, Epoch: c.Epoch}
	}
	if c.Join != "" {
		if !json.Valid([]byte(c.Join)) {
			return opts, &usageError{fmt.Errorf("--join is not JSON; write a string as '\"text\"'")}
		}
		opts.Presence = &client.Presence{Data: json.RawMessage(c.Join)}
	}
	if c.Presence {
		if opts.Presence == nil {
			opts.Presence = &client.Presence{Observe: true}
		}
		opts.OnPresence = func(r client.Roster) {
			members := r.Members
			if members == nil {
				members = []wire.Member{}
			}
			print(rosterLine{Type: wire.TypePresence, Channel: c.Channel, Version: r.Version, Total: r.Total, Members: members})
		}
		opts.OnState = func(s client.MemberState) {
			print(subLine{Type: wire.TypeState, Channel: c.Channel, Member: s.Member, Session: s.Session, Data: s.Data})
		}
	}
	return opts, nil
}

// printLine prints JSON on one line.
func printLine(p *program, line any) error {
	text, err := wire.Marshal(line)
	if err != nil {
		return err
	}
	_, err = p.stdout.Write(append(text, '\n'))
	return err
}
