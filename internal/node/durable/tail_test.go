package durable

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/stream"
)

func TestAStreamExpiresByItsOwnLifetime(t *testing.T) {
	t.Parallel()
	look := func(t *testing.T, in target) error { _, err := in.current(t.Context()); return err }
	read := func(t *testing.T, in target) error { _, err := in.currentForReader(t.Context()); return err }
	add := func(a addition) func(*testing.T, target) error {
		return func(t *testing.T, in target) error {
			_, _, err := in.change(t.Context(), "", func(end tail) (*step, error) { return in.declared.decideAddition(end, a) })
			return err
		}
	}
	write := add(addition{data: []byte("1")})
	for name, c := range map[string]struct {
		fixed bool // by Stream-Expires-At, not by Stream-TTL
		use   func(*testing.T, target) error
		lives time.Duration
	}{
		"looked at":      {false, look, 4 * time.Second},
		"read":           {false, read, 7 * time.Second},
		"written":        {false, write, 7 * time.Second},
		"closed":         {false, add(addition{closes: closedByWriter}), 7 * time.Second},
		"fixed, read":    {true, read, 4 * time.Second},
		"fixed, written": {true, write, 4 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := New(Config{Store: stream.NewMemory(stream.MemoryOptions{}), Logger: slog.New(slog.DiscardHandler), StoreTimeout: time.Minute})
				in := s.find("reply")
				in.declared = &declared{Options: Options{TTL: time.Hour, Idle: time.Hour, MaxBytes: 9}}
				began, lifetime := time.Now(), creation{sliding: 4 * time.Second}
				if c.fixed {
					lifetime = creation{expiresAt: began.Add(4 * time.Second)}
				}
				if _, _, err := in.change(t.Context(), "", func(end tail) (*step, error) { return in.declared.decideCreation(end, lifetime) }); err != nil {
					t.Fatal(err)
				}
				time.Sleep(3 * time.Second)
				if err := c.use(t, in); err != nil {
					t.Fatal(err)
				}
				time.Sleep(c.lives - time.Since(began) - time.Millisecond)
				before := look(t, in)
				time.Sleep(time.Millisecond)
				if readErr, writeErr := read(t, in), write(t, in); before != nil || !isUnknown(readErr) || !isUnknown(writeErr) {
					t.Errorf("just before %s: %v; then %v and %v, want STREAM_UNKNOWN", c.lives, before, readErr, writeErr)
				}
			})
		})
	}
}
