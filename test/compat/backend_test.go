package compat_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// backend is an application that receives webhooks. It is safe for concurrent use.
type backend struct {
	url string
	// failing makes it respond with 503, so that events stay in the server's backlog.
	failing atomic.Bool

	mu sync.Mutex // guards below
	// unread has the requests of each partition that no step has returned yet. Timing decides which
	// events share a request, so each event is kept as a request of its own.
	unread map[string][]any
	seen   map[string]bool // by partition and seq, so that a retry is not recorded
}

func startBackend(t *testing.T) *backend {
	b := &backend{unread: map[string][]any{}, seen: map[string]bool{}}
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	b.url = server.URL
	return b
}

func (b *backend) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	raw, err := io.ReadAll(r.Body)
	if err != nil {
		return // The server was stopped.
	}
	// The status is chosen first, so that a step which has read an event cannot change it.
	status := http.StatusNoContent
	if b.failing.Load() {
		status = http.StatusServiceUnavailable
	}
	b.keep(r, raw)
	w.WriteHeader(status)
}

func (b *backend) keep(r *http.Request, raw []byte) {
	body, _ := decode(string(raw)).(map[string]any)
	events, _ := body["events"].([]any)
	partition := encode(body["partition"])
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, event := range events {
		fields, _ := event.(map[string]any)
		key := partition + " " + encode(fields["seq"])
		if b.seen[key] {
			continue
		}
		b.seen[key] = true
		single := maps.Clone(body)
		single["events"] = []any{event}
		b.unread[partition] = append(b.unread[partition], map[string]any{
			"request": r.Method + " " + r.URL.Path, "contentType": r.Header.Get("Content-Type"),
			"signed": isSigned(r.Header, raw), "body": single,
		})
	}
}

// isSigned verifies a request as Standard Webhooks specifies, without the code under test.
func isSigned(header http.Header, body []byte) bool {
	mac := hmac.New(sha256.New, []byte(appSecret))
	mac.Write(fmt.Appendf(nil, "%s.%s.%s", header.Get("Webhook-Id"), header.Get("Webhook-Timestamp"), body))
	return header.Get("Webhook-Signature") == "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

// take removes and returns the next requests of a partition, or nil if there are too few.
func (b *backend) take(partition string, count int) []any {
	b.mu.Lock()
	defer b.mu.Unlock()
	unread := b.unread[partition]
	if len(unread) < count {
		return nil
	}
	b.unread[partition] = unread[count:]
	return unread[:count:count]
}

// readWebhooks waits for a number of events of a partition.
func (p *player) readWebhooks(partition, number string) (requests []any) {
	count, err := strconv.Atoi(number)
	check(p.t, err)
	testenv.Eventually(p.t, number+" webhook events of partition "+partition, func() bool {
		requests = p.server.backend.take(partition, count)
		return requests != nil
	})
	return requests
}
