package player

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

// Backend is an application that receives webhooks. It is safe for concurrent use.
type Backend struct {
	url string
	// Failing makes it respond with 503, so that events stay in the server's backlog.
	Failing atomic.Bool

	mu sync.Mutex // guards below
	// unread has the requests of each partition that no step has returned yet. Timing decides which
	// events share a request, so each event is kept as a request of its own.
	unread map[string][]any
	seen   map[string]bool // by partition and seq, so that a retry is not recorded
}

func startBackend(t *testing.T) *Backend {
	b := &Backend{unread: map[string][]any{}, seen: map[string]bool{}}
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	b.url = server.URL
	return b
}

func (b *Backend) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	raw, err := io.ReadAll(r.Body)
	if err != nil {
		return // The server was stopped.
	}
	// The status is chosen first, so that a step which has read an event cannot change it.
	status := http.StatusNoContent
	if b.Failing.Load() {
		status = http.StatusServiceUnavailable
	}
	b.keep(r, raw)
	w.WriteHeader(status)
}

func (b *Backend) keep(r *http.Request, raw []byte) {
	body, _ := Decode(string(raw)).(map[string]any)
	events, _ := body["events"].([]any)
	partition := Encode(body["partition"])
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, event := range events {
		fields, _ := event.(map[string]any)
		key := partition + " " + Encode(fields["seq"])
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
func (b *Backend) take(partition string, count int) []any {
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
func (p *Player) readWebhooks(partition, number string) (requests []any) {
	count, err := strconv.Atoi(number)
	check(p.T, err)
	testenv.Eventually(p.T, number+" webhook events of partition "+partition, func() bool {
		requests = p.Server.Backend.take(partition, count)
		return requests != nil
	})
	return requests
}
