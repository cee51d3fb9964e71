// Package fallbacktest is a plain client of the HTTP fallback, for tests and benchmarks. It repeats
// no request, so that a test sees each failure.
package fallbacktest

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync"
)

// Client is one connection. One goroutine may send while another receives.
type Client struct {
	HTTP *http.Client
	// URL is the server's, without a path.
	URL string
	// Header is added to each request.
	Header http.Header

	ID string
	// Seq and After count the frames that were sent and received.
	Seq, After uint64
}

// Closed is the error of a connection that the server has closed.
type Closed struct {
	Code   int
	Reason string
}

func (c *Closed) Error() string { return fmt.Sprintf("closed with %d %s", c.Code, c.Reason) }

// Rejected is the error of a response with a problem.
type Rejected struct {
	Status       int
	Code, Detail string
}

func (r *Rejected) Error() string { return fmt.Sprintf("%d %s: %s", r.Status, r.Code, r.Detail) }

// Post makes a request to a path under /v1/connections. The caller closes the response's body.
func (c *Client) Post(ctx context.Context, path string, body any) (*http.Response, error) {
	data, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, c.URL+"/v1/connections"+path, bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	for name, values := range c.Header {
		r.Header[name] = values
	}
	if c.ID != "" {
		r.Header.Set("Tidewire-Connection", c.ID)
	}
	response, err := c.HTTP.Do(r)
	if err != nil || response.StatusCode < http.StatusBadRequest {
		return response, err
	}
	defer func() { _ = response.Body.Close() }()
	rejected := &Rejected{Status: response.StatusCode}
	_ = json.NewDecoder(response.Body).Decode(rejected) // The status says enough.
	return nil, rejected
}

// Open opens the connection, offering further subprotocols beside the native one.
func (c *Client) Open(ctx context.Context, protocols ...string) error {
	response, err := c.Post(ctx, "", map[string]any{"protocols": append([]string{"tidewire.1"}, protocols...)})
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	var opened struct{ ID string }
	data, err := io.ReadAll(response.Body)
	if err == nil {
		err = json.Unmarshal(data, &opened)
	}
	c.ID = opened.ID
	return err
}

// Send sends frames in one request.
func (c *Client) Send(ctx context.Context, frames ...string) error {
	response, err := c.Post(ctx, "/send", map[string]any{"seq": c.Seq, "frames": frames})
	if err != nil {
		return err
	}
	c.Seq += uint64(len(frames))
	return response.Body.Close()
}

var lineBuffers = sync.Pool{New: func() any { return new([16 << 10]byte) }}

// Receive makes one request, and passes each frame to take, which must not keep it.
func (c *Client) Receive(ctx context.Context, stream bool, take func(frame []byte)) error {
	response, err := c.Post(ctx, "/receive", map[string]any{"after": c.After, "stream": stream})
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	buffer := lineBuffers.Get().(*[16 << 10]byte)
	defer lineBuffers.Put(buffer)
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(buffer[:], 32<<20)
	kind := ""
	for lines.Scan() {
		data, isData := bytes.CutPrefix(lines.Bytes(), []byte("data: "))
		switch {
		case !isData:
			kind = string(bytes.TrimPrefix(lines.Bytes(), []byte("event: ")))
		case kind == "":
			c.After++
			take(data)
		case kind == "close":
			closed := &Closed{}
			if err := json.Unmarshal(data, closed); err != nil {
				return err
			}
			return closed
		}
	}
	return lines.Err()
}

// Follow receives until a request fails or the server closes the connection.
func (c *Client) Follow(ctx context.Context, stream bool, take func(frame []byte)) error {
	for {
		if err := c.Receive(ctx, stream, take); err != nil {
			return err
		}
	}
}
