package client_test

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

// A program writes for months, is restarted and offline for days, and answers get lost. No write is
// done twice, and those that are done keep their order. Others have failed, as nobody knows whether
// they were done.
func TestNoWriteIsDoneTwiceInMonths(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for seed := range testenv.Size[uint64](1, 8) {
		synctest.Test(t, func(t *testing.T) { runMonths(t, testenv.NewRand(seed, 1), seed) })
		if t.Failed() {
			return
		}
	}
}

func runMonths(t *testing.T, rnd *rand.Rand, seed uint64) {
	const keep = 7 * 24 * time.Hour
	f := newFake(t)
	defer f.stop()
	var mu sync.Mutex // guards below, and rnd
	away := false
	answers := map[string]time.Time{}
	var done []int
	pick := func(n int) int {
		mu.Lock()
		defer mu.Unlock()
		return rnd.IntN(n)
	}
	f.accept = func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodPost {
			w.WriteHeader(http.StatusNotFound)
			return false
		}
		var in struct {
			Mutations []struct {
				Key       string `json:"key"`
				Input     int    `json:"input"`
				SentAgoMs int64  `json:"sentAgoMs"`
			} `json:"mutations"`
		}
		if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
			t.Error(err)
		}
		mu.Lock()
		defer mu.Unlock()
		if away {
			w.WriteHeader(http.StatusBadGateway)
			return false
		}
		results := []string{}
		for _, m := range in.Mutations {
			if rnd.IntN(10) == 0 {
				break // the server is killed
			}
			at, known := answers[m.Key]
			switch {
			case known && time.Since(at) < keep:
			case time.Duration(m.SentAgoMs)*time.Millisecond >= keep:
				results = append(results, fmt.Sprintf(`{"error":{"code":%q,"status":409}}`, wire.CodeMutationExpired))
				continue
			default:
				done = append(done, m.Input)
				answers[m.Key] = time.Now()
			}
			results = append(results, `{"result":null}`)
		}
		if len(in.Mutations) > 0 && (len(results) == 0 || rnd.IntN(3) == 0) {
			panic(http.ErrAbortHandler) // the answer is lost
		}
		_, _ = io.WriteString(w, `{"results":[`+strings.Join(results, ",")+`]}`)
		return false
	}
	path := filepath.Join(t.TempDir(), "outbox.log")
	written := 0
	for range 40 {
		o, err := client.OpenOutbox(path)
		if err != nil {
			t.Fatal(err)
		}
		opts := f.options()
		opts.Outbox, opts.MinBackoff, opts.MaxBackoff = o, time.Minute, 12*time.Hour
		c := f.run(opts)
		for range 4 {
			mu.Lock()
			away = rnd.IntN(3) == 0
			mu.Unlock()
			for range pick(4) {
				if _, err := c.Enqueue("write", written); err != nil {
					t.Fatal(err)
				}
				written++
			}
			time.Sleep(time.Duration(pick(100)) * []time.Duration{time.Millisecond, time.Second, time.Hour}[pick(3)])
		}
		c.stop()
		if err := <-c.done; err != nil {
			t.Error(err)
		}
		if err := o.Close(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Duration(pick(100)) * time.Hour)
	}
	mu.Lock()
	defer mu.Unlock()
	if !slices.IsSorted(done) {
		t.Errorf("seed %d: done in the order %v", seed, done)
	}
	if n := len(slices.Compact(slices.Clone(done))); n < len(done) {
		t.Errorf("seed %d: %d of %d writes were done twice: %v", seed, len(done)-n, written, done)
	}
}
