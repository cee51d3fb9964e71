package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/wire"
)

// Bounds of the answer to a query over HTTP.
const (
	maxResultBytes = 256 << 20
	queryTimeout   = 2 * time.Minute
)

type queryCmd struct {
	remote

	Name  string `arg:"" help:"The live query."`
	Input string `help:"The parameters of the query, as a JSON object." placeholder:"JSON"`
	Once  bool   `help:"Print the current rows as JSON lines and exit."`
	Key   string `help:"With --once, read over HTTP with this backend key. Set TIDEWIRE_KEY to keep it out of the process list." placeholder:"KEY"`
}

// rowsLine is what query prints when it has received all rows: at the beginning, and when the
// server cannot say what has changed.
type rowsLine struct {
	Type    string            `json:"type"`
	Query   string            `json:"query"`
	Version uint64            `json:"version"`
	Rows    []json.RawMessage `json:"rows"`
}

// changeLine is what query prints for a commit, with the number of rows after it.
type changeLine struct {
	Type    string    `json:"type"`
	Query   string    `json:"query"`
	Version uint64    `json:"version"`
	Ops     []queryOp `json:"ops"`
	Rows    int       `json:"rows"`
}

// queryOp is one step of a patch in the protocol.
type queryOp struct {
	Del json.RawMessage `json:"del,omitempty"`
	Put json.RawMessage `json:"put,omitempty"`
	At  *int            `json:"at,omitempty"`
}

// Run prints the rows and then each change, until ctx ends or the server refuses for good.
func (c *queryCmd) Run(ctx context.Context, p *program) error {
	switch {
	case c.Once:
		if err := c.resolveWithKey(p, &c.Key); err != nil {
			return err
		}
	case c.Key != "":
		return &usageError{errors.New("--key needs --once: a subscription needs a WebSocket and --token")}
	default:
		c.resolve(p)
	}
	var input any
	if c.Input != "" {
		if !strings.HasPrefix(strings.TrimSpace(c.Input), "{") || !json.Valid([]byte(c.Input)) {
			return &usageError{errors.New("--input is not a JSON object")}
		}
		input = json.RawMessage(c.Input)
	}
	if c.Key != "" {
		return c.overHTTP(ctx, p)
	}
	return c.follow(ctx, p, input)
}

func (c *queryCmd) follow(ctx context.Context, p *program, input any) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	end := func(err error) { cancel(&stopped{err}) }
	away := &absence{most: c.RetryFor, end: end}
	defer away.ends()
	conn, err := c.connect(p, away)
	if err != nil {
		return err
	}
	var last client.Result // what was printed
	done := !c.Once        // or the rows are printed
	_, err = conn.Query(c.Name, input, client.QueryOptions{
		OnChange: func(r client.Result) {
			away.ends()
			var err error
			switch {
			case ctx.Err() != nil: // more patches may come while the connection closes
				return
			case c.Once:
				if err = printRows(p, r.Rows); err == nil {
					done = true
					end(nil)
				}
			case r.Ops != nil:
				err = printLine(p, c.change(r))
			case !sameResult(r, last): // otherwise the same rows are live again
				err = printLine(p, rowsLine{Type: "rows", Query: c.Name, Version: r.Version, Rows: append([]json.RawMessage{}, r.Rows...)})
			}
			if last = r; err != nil {
				end(err)
			}
		},
		OnRefused: func(e *wire.Error) {
			if e.Retry == 0 {
				end(e)
			} else if !c.Once && !c.Quiet {
				fmt.Fprintf(p.stderr, "tidewire: the rows are out of date; trying again after: %v\n", e)
			}
			away.begins(e)
		},
	})
	if err != nil {
		return &usageError{err}
	}
	if err := runUntilStopped(ctx, conn); err != nil || done {
		return err
	}
	return ctx.Err()
}

// sameResult compares the rows too, because versions start again after a restart or a reload.
func sameResult(a, b client.Result) bool {
	return a.Version == b.Version && slices.EqualFunc(a.Rows, b.Rows, slices.Equal)
}

func (c *queryCmd) change(r client.Result) changeLine {
	line := changeLine{Type: "change", Query: c.Name, Version: r.Version, Ops: make([]queryOp, len(r.Ops)), Rows: len(r.Rows)}
	for i, o := range r.Ops {
		if o.Row == nil {
			line.Ops[i] = queryOp{Del: o.Key}
		} else {
			line.Ops[i] = queryOp{Put: o.Row, At: &o.At}
		}
	}
	return line
}

func printRows(p *program, rows []json.RawMessage) error {
	for _, r := range rows {
		if err := printLine(p, r); err != nil {
			return err
		}
	}
	return nil
}

// overHTTP reads GET /v1/queries/NAME.
func (c *queryCmd) overHTTP(ctx context.Context, p *program) error {
	var answer struct {
		Rows []json.RawMessage `json:"rows"`
	}
	if err := c.getQuery(ctx, c.Key, url.PathEscape(c.Name), url.Values{"input": {c.Input}}, &answer); err != nil {
		return err
	}
	return printRows(p, answer.Rows)
}

// getQuery reads a route under /v1/queries with a backend key. It omits empty parameters.
func (c *remote) getQuery(ctx context.Context, key, path string, params url.Values, answer any) error {
	return c.getJSON(ctx, key, "queries/"+path, params, answer)
}

// getJSON reads a path below /v1 with a backend key.
func (c *remote) getJSON(ctx context.Context, key, path string, params url.Values, answer any) error {
	u, err := c.base()
	if err != nil {
		return err
	}
	u = u.JoinPath("v1", path)
	maps.DeleteFunc(params, func(_ string, v []string) bool { return v[0] == "" })
	u.RawQuery = params.Encode()
	httpClient, err := c.httpClient()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return &usageError{err}
	}
	r.Header.Set("Authorization", "Bearer "+key)
	resp, err := httpClient.Do(r)
	if err != nil {
		return &lostError{err}
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return problem(resp)
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxResultBytes)).Decode(answer); err != nil {
		return &lostError{fmt.Errorf("invalid response: %w", err)}
	}
	return nil
}
