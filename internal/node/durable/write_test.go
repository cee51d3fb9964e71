package durable

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/tidewire/tidewire/wire"
)

// outcome summarizes a decision as the stream's next state, "unchanged", or the rejection.
func outcome(next *step, err error) string {
	rejected, ofProducer := errors.AsType[*producerError](err)
	switch {
	case ofProducer && rejected.stale:
		return fmt.Sprint("replaced by epoch ", rejected.known.epoch)
	case ofProducer:
		return fmt.Sprint("missing ", rejected.expected)
	case err != nil:
		return string(wire.AsError(err).Code)
	case next == nil:
		return "unchanged"
	}
	s := next.state
	return fmt.Sprintf("size %d, seq %q, closed by %q, producers %v", s.size, s.seq, s.phase.closedBy(), s.producers)
}

func TestAdditionsAreDecidedByTheLastState(t *testing.T) {
	t.Parallel()
	d := &declared{Options: Options{MaxBytes: 10}}
	text := func(data string) addition {
		return addition{contentType: "text/plain; charset=utf-8", data: []byte(data)}
	}
	by := func(id string, epoch, seq uint64) addition {
		a := text("x")
		a.producer = &producer{id, epoch, seq}
		return a
	}
	numbered := func(seq string) addition {
		a := text("x")
		a.seq = seq
		return a
	}
	closed := func(s *state) { s.phase = closedByClient }
	crowded := func(s *state) {
		for len(s.producers) < maxProducers {
			s.producers = append(s.producers, producer{id: fmt.Sprint(len(s.producers))})
		}
	}
	for _, c := range []struct {
		name     string
		before   func(*state)
		addition addition
		want     string
	}{
		{"data", nil, text("abc"), `size 7, seq "m", closed by "", producers [{p 2 5}]`},
		{"data up to the limit", nil, text("abcdef"), `size 10, seq "m", closed by "", producers [{p 2 5}]`},
		{"data past the limit", nil, text("abcdefg"), "BODY_TOO_LARGE"},
		{"another content type", nil, addition{contentType: "application/json", data: []byte("1")}, "STREAM_CONFLICT"},
		{"a deleted stream", func(s *state) { s.phase = deleted }, text("a"), string(wire.AsError(errUnknown()).Code)},

		{"a later Stream-Seq", nil, numbered("n"), `size 5, seq "n", closed by "", producers [{p 2 5}]`},
		{"the same Stream-Seq", nil, numbered("m"), "STREAM_CONFLICT"},

		{"closing", nil, addition{closes: closedByWriter}, `size 4, seq "m", closed by "writer", producers [{p 2 5}]`},
		{"closing over a lowered limit", func(s *state) { s.size = 99 }, addition{closes: closedByClient}, `size 99, seq "m", closed by "client", producers [{p 2 5}]`},
		{"closing again", closed, addition{closes: closedByWriter}, "unchanged"},
		{"data after closing", closed, text("a"), "STREAM_CLOSED"},

		{"a producer's next number", nil, by("p", 2, 6), `size 5, seq "m", closed by "", producers [{p 2 6}]`},
		{"a repeated number", nil, by("p", 2, 5), "unchanged"},
		{"a repeated number after closing", closed, by("p", 2, 5), "unchanged"},
		{"the next number after closing", closed, by("p", 2, 6), "STREAM_CLOSED"},
		{"a skipped number", nil, by("p", 2, 7), "missing 6"},
		{"an earlier epoch", nil, by("p", 1, 6), "replaced by epoch 2"},
		{"a later epoch", nil, by("p", 3, 0), `size 5, seq "m", closed by "", producers [{p 3 0}]`},
		{"a later epoch that does not begin at zero", nil, by("p", 3, 1), "DATA_INVALID"},
		{"a new producer", nil, by("q", 0, 0), `size 5, seq "m", closed by "", producers [{p 2 5} {q 0 0}]`},
		{"a new producer that does not begin at zero", nil, by("q", 0, 1), "missing 0"},
		{"one producer too many", crowded, by("q", 0, 0), "BODY_TOO_LARGE"},
	} {
		s := state{start: 1, size: 4, contentType: "text/plain", seq: "m", producers: []producer{{"p", 2, 5}}}
		if c.before != nil {
			c.before(&s)
		}
		producers := slices.Clone(s.producers)
		end := tail{state: s}
		end.at.Offset = 1
		if got := outcome(d.decideAddition(end, c.addition)); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
		if !slices.Equal(s.producers, producers) {
			t.Errorf("%s: the decision changed the producers of the cached state", c.name)
		}
	}
}
