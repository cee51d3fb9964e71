package cli

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/wire"
)

const (
	pubTimeout = 30 * time.Second
	// maxLineBytes bounds a line of standard input.
	maxLineBytes = 16 << 20
)

type pubCmd struct {
	remote

	Channel string `arg:"" help:"The channel."`
	Data    string `arg:"" help:"JSON, or - to read one JSON value from each line of standard input."`
	Key     string `help:"Publish over HTTP with this backend key. Set TIDEWIRE_KEY to keep it out of the process list." placeholder:"KEY"`
	ID      string `help:"The message's id." placeholder:"ID" name:"id"`
	Replace string `help:"The key that the message replaces, on channels with the policy latest." placeholder:"KEY"`
}

// pubLine is what pub prints for a message. It has a position if the channel has a history.
type pubLine struct {
	ID     string `json:"id"`
	Offset uint64 `json:"offset,omitempty"`
	Epoch  string `json:"epoch,omitempty"`
}

// publisher publishes one message.
type publisher func(ctx context.Context, data json.RawMessage) (pubLine, error)

// Run publishes messages. It prints the id of each one, and its position in the history.
func (c *pubCmd) Run(ctx context.Context, p *program) error {
	if err := c.resolveWithKey(p, &c.Key); err != nil {
		return err
	}
	if c.Data == "-" && c.ID != "" {
		return &usageError{errors.New("--id is for one message")}
	}
	if c.Data != "-" && !json.Valid([]byte(c.Data)) {
		return &usageError{errors.New("DATA is not JSON; write a string as '\"text\"'")}
	}
	if !wire.ValidChannel(c.Channel) {
		return &usageError{wire.Errorf(wire.CodeChannelInvalid, "malformed channel name")}
	}
	if c.Key != "" {
		publish, err := c.overHTTP()
		if err != nil {
			return err
		}
		return c.all(ctx, p, publish)
	}
	return c.overSocket(ctx, p)
}

// all publishes the data, or each line of standard input.
func (c *pubCmd) all(ctx context.Context, p *program, publish publisher) error {
	one := func(data []byte) error {
		ctx, cancel := context.WithTimeout(ctx, pubTimeout)
		defer cancel()
		line, err := publish(ctx, data)
		if err != nil {
			return err
		}
		return printLine(p, line)
	}
	if c.Data != "-" {
		return one([]byte(c.Data))
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	lines := readLines(ctx, p.stdin)
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case line, more := <-lines:
			switch {
			case !more:
				return nil
			case line.err != nil:
				return line.err
			case !json.Valid(line.text):
				return &usageError{fmt.Errorf("line %d is not JSON", line.number)}
			}
			if err := one(line.text); err != nil {
				return fmt.Errorf("line %d: %w", line.number, err)
			}
		}
	}
}

// inputLine is a line of standard input, or the reason why there are no more.
type inputLine struct {
	number int
	text   []byte
	err    error
}

// readLines returns the lines of r that are not blank. Its goroutine ends with r, or at the next
// line after ctx: nothing can interrupt the reading of a quiet pipe.
func readLines(ctx context.Context, r io.Reader) <-chan inputLine {
	out := make(chan inputLine)
	go func() {
		defer close(out)
		lines := bufio.NewScanner(r)
		lines.Buffer(nil, maxLineBytes)
		for number := 1; ; number++ {
			more := lines.Scan()
			line := inputLine{number, bytes.Clone(bytes.TrimSpace(lines.Bytes())), lines.Err()}
			if line.err != nil || len(line.text) > 0 {
				select {
				case out <- line:
				case <-ctx.Done():
					return
				}
			}
			if !more {
				return
			}
		}
	}()
	return out
}

func (c *pubCmd) overSocket(ctx context.Context, p *program) error {
	running, cancel := context.WithCancelCause(ctx)
	away := &absence{most: c.RetryFor, end: func(err error) { cancel(&stopped{err}) }}
	conn, err := c.connect(p, away)
	if err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() {
		defer away.ends()
		ended <- runUntilStopped(running, conn)
	}()
	err = c.all(running, p, func(ctx context.Context, data json.RawMessage) (pubLine, error) {
		done, err := conn.Publish(ctx, c.Channel, data, client.PublishOptions{ID: c.ID, Key: c.Replace})
		return pubLine{done.ID, done.Offset, done.Epoch}, err
	})
	cancel(nil)
	if ran := <-ended; ran != nil {
		return ran // the reason why publishing failed
	}
	return err
}

// overHTTP returns a publisher for POST /v1/channels/CHANNEL/messages.
func (c *pubCmd) overHTTP() (publisher, error) {
	u, err := c.base()
	if err != nil {
		return nil, err
	}
	u = u.JoinPath("v1", "channels", c.Channel, "messages")
	httpClient, err := c.httpClient()
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, data json.RawMessage) (pubLine, error) {
		body, err := wire.Marshal(struct {
			Data json.RawMessage `json:"data"`
			ID   string          `json:"id,omitempty"`
			Key  string          `json:"key,omitempty"`
		}{data, c.ID, c.Replace})
		if err != nil {
			return pubLine{}, err
		}
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, u.String(), bytes.NewReader(body))
		if err != nil {
			return pubLine{}, err
		}
		r.Header.Set("Authorization", "Bearer "+c.Key)
		r.Header.Set("Content-Type", "application/json")
		resp, err := httpClient.Do(r)
		if err != nil {
			return pubLine{}, &lostError{err}
		}
		defer func() { _ = resp.Body.Close() }()
		if resp.StatusCode != http.StatusOK {
			return pubLine{}, problem(resp)
		}
		var line pubLine
		if err := json.NewDecoder(resp.Body).Decode(&line); err != nil {
			return pubLine{}, &lostError{fmt.Errorf("invalid response: %w", err)}
		}
		return line, nil
	}, nil
}
