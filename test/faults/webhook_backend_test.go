package faults

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"sync"
	"time"

	tidewire "github.com/tidewire/tidewire/internal/node"
)

// With these variables, the test binary is a backend for webhooks, so that it can be killed.
const (
	webhookAddrVariable    = "TIDEWIRE_TEST_WEBHOOK_ADDR"
	webhookJournalVariable = "TIDEWIRE_TEST_WEBHOOK_JOURNAL"
)

// readJournal returns the events that the backend has acted on.
func readJournal(path string) (batches []tidewire.WebhookBatch, err error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for line := range bytes.Lines(text) {
		var b tidewire.WebhookBatch
		if json.Unmarshal(line, &b) == nil { // The last line may be unfinished.
			batches = append(batches, b)
		}
	}
	return batches, err
}

// serveWebhooks keeps one number for each partition, as the guide says. To act on an event is to
// write it to a journal. Some requests fail before that, and some fail or time out after it.
func serveWebhooks(addr, path string) error {
	batches, err := readJournal(path)
	if err != nil {
		return err
	}
	last := map[int]uint64{}
	for _, b := range batches {
		last[b.Partition] = b.Events[len(b.Events)-1].Seq
	}
	journal, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	var mu sync.Mutex
	requests := 0
	act := func(b tidewire.WebhookBatch) (status int, delay time.Duration) {
		mu.Lock()
		defer mu.Unlock()
		requests++
		if requests%10 == 1 {
			return http.StatusInternalServerError, 0
		}
		for len(b.Events) > 0 && b.Events[0].Seq <= last[b.Partition] {
			b.Events = b.Events[1:]
		}
		if len(b.Events) > 0 {
			if json.NewEncoder(journal).Encode(b) != nil {
				return http.StatusInternalServerError, 0
			}
			last[b.Partition] = b.Events[len(b.Events)-1].Seq
		}
		switch requests % 10 {
		case 4:
			return http.StatusInternalServerError, 0
		case 7:
			return http.StatusNoContent, 2 * time.Second
		}
		return http.StatusNoContent, 0
	}
	return http.ListenAndServe(addr, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var b tidewire.WebhookBatch
		if json.NewDecoder(r.Body).Decode(&b) != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		status, delay := act(b)
		time.Sleep(delay)
		w.WriteHeader(status)
	}))
}
