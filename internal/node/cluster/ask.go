package cluster

import (
	"context"
	"io"
	"net/http"
	"sync"

	"github.com/tidewire/tidewire/internal/node/asking"
)

const askedBytes = 8 << 20 // of one answer

// Ask asks all other nodes what a backend has asked this one. Each answers for itself alone: see
// [Cluster.Asked]. It waits a second at most, and returns the answers, with how many nodes there
// are besides this one. A node that was started again at its address counts once. Those
// that are [Cluster.Absent] count, but are not asked: their addresses may be somebody else's now.
func (c *Cluster) Ask(r *http.Request) (answers [][]byte, others int) {
	ctx, cancel := context.WithTimeout(r.Context(), asking.Timeout(r.Context()))
	defer cancel()
	var mu sync.Mutex
	var requests sync.WaitGroup
	me, known := c.Name(), map[string]bool{c.Address: true}
	for _, n := range c.Nodes() {
		if n.Name == me || n.Address != "" && known[n.Address] {
			continue
		}
		others++
		if n.Address == "" {
			continue
		}
		known[n.Address] = true
		requests.Go(func() {
			if answer, err := c.askOne(ctx, n.Address, r); err == nil {
				mu.Lock()
				defer mu.Unlock()
				answers = append(answers, answer)
			}
		})
	}
	requests.Wait()
	return answers, others + len(c.Absent())
}

// Asked reports whether another node asks, by [Cluster.Ask]. It gives no rights.
func (c *Cluster) Asked(r *http.Request) bool { return r.Header.Get(forwarded) != "" }

func (c *Cluster) askOne(ctx context.Context, address string, r *http.Request) ([]byte, error) {
	out, err := http.NewRequestWithContext(ctx, r.Method, address+r.URL.RequestURI(), nil)
	if err != nil {
		return nil, err
	}
	out.Header = r.Header.Clone()
	out.Header.Set(forwarded, "asked")
	answer, err := c.http.Do(out)
	if err != nil {
		return nil, err
	}
	defer func() { _ = answer.Body.Close() }()
	if answer.StatusCode != http.StatusOK {
		return nil, http.ErrNotSupported
	}
	return io.ReadAll(io.LimitReader(answer.Body, askedBytes))
}
