// Package mutationtest is the suite that every [mutation.Store] passes.
package mutationtest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// Driver is a store with one list of texts that functions write to.
type Driver struct {
	// Stores are the same database as several nodes see it: one or more.
	Stores []mutation.Store
	// Add adds a text to the list, in a transaction.
	Add func(ctx context.Context, tx mutation.Tx, text string) error
	// List returns what was committed.
	List func(t *testing.T) []string
	// Reopen closes the database and opens it again, if it outlives that.
	Reopen func(t *testing.T) []mutation.Store
	// Unique adds a text that may be there once, and breaks a constraint the second time. It is nil
	// if the database has no constraints.
	Unique func(ctx context.Context, tx mutation.Tx) error
	// NoRollback means that the list keeps what was rolled back.
	NoRollback bool
}

const keep = time.Hour

type suite struct {
	Driver
	runs atomic.Int64
}

// adding is a mutation that adds the text of its input. Some texts have a meaning.
func (s *suite) adding(store mutation.Store) mutation.Mutation {
	return mutation.Mutation{Store: store, Run: func(ctx context.Context, tx mutation.Tx, c *mutation.Call) (any, []mutation.Record, error) {
		var in struct{ Text string }
		if err := json.Unmarshal(c.Input, &in); err != nil {
			return nil, nil, err
		}
		if err := s.Add(ctx, tx, in.Text); err != nil {
			return nil, nil, err
		}
		n := s.runs.Add(1)
		switch in.Text {
		case "refuse":
			return nil, nil, mutation.Refuse("NOT_THIS", "not this one")
		case "fail":
			return nil, nil, errors.New("broken")
		case "panic":
			panic("broken")
		case "large":
			return make([]int, mutation.MaxResult), nil, nil
		}
		return map[string]int64{"run": n}, nil, nil
	}}
}

func call(key, text string) *mutation.Call {
	input, _ := json.Marshal(map[string]string{"Text": text})
	return &mutation.Call{Name: "add", Key: key, Actor: mutation.Actor{ID: "ann"}, Input: input}
}

func codeOf(err error) wire.Code {
	if r, ok := errors.AsType[*mutation.Refusal](err); ok {
		return r.Code
	}
	return ""
}

// Run runs the suite. open returns a new and empty driver.
func Run(t *testing.T, open func(t *testing.T) Driver) {
	for name, test := range map[string]func(*testing.T, *suite){
		"a key has one effect and one answer":      oneEffect,
		"keys belong to actors":                    actors,
		"the same key at the same time":            together,
		"a refusal leaves its answer alone":        refusals,
		"a fault leaves nothing":                   faults,
		"a key belongs to one write":               reused,
		"a repetition that is too old is refused":  expired,
		"keys are forgotten in steps":              forgotten,
		"keys outlive the process":                 reopened,
		"constraints are final":                    constraints,
		"what comes after the commit runs once":    after,
		"a call that is given up has no effect":    givenUp,
		"an answer can be asked for without a run": asked,
	} {
		t.Run(name, func(t *testing.T) { test(t, &suite{Driver: open(t)}) })
	}
}

func (s *suite) wantList(t *testing.T, want ...string) {
	t.Helper()
	if got := s.List(t); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("the list is %q, want %q", got, want)
	}
}

func oneEffect(t *testing.T, s *suite) {
	first, err := s.adding(s.Stores[0]).Do(t.Context(), call("1", "a"), keep)
	if err != nil || first.Repeated {
		t.Fatal(first, err)
	}
	for _, store := range s.Stores {
		again, err := s.adding(store).Do(t.Context(), call("1", "a"), keep)
		if err != nil || !again.Repeated || string(again.Result) != string(first.Result) {
			t.Errorf("repeated: %s %v %v, want %s", again.Result, again.Repeated, err, first.Result)
		}
	}
	s.wantList(t, "a")
}

func actors(t *testing.T, s *suite) {
	m := s.adding(s.Stores[0])
	other := call("1", "b")
	other.Actor.ID = "bob"
	anonymous := call("1", "c")
	anonymous.Actor.ID = ""
	for _, c := range []*mutation.Call{call("1", "a"), other, anonymous} {
		if a, err := m.Do(t.Context(), c, keep); err != nil || a.Repeated {
			t.Errorf("%q: %v %v", c.Actor.ID, a, err)
		}
	}
	s.wantList(t, "a", "b", "c")
}

func together(t *testing.T, s *suite) {
	const keys, senders = 20, 8
	var answers [keys]sync.Map
	var wait sync.WaitGroup
	for i := range senders {
		m := s.adding(s.Stores[i%len(s.Stores)])
		wait.Go(func() {
			for k := range keys {
				a, err := m.Do(t.Context(), call(fmt.Sprint(k), "x"), keep)
				if err != nil {
					t.Errorf("key %d: %v", k, err)
				}
				answers[k].Store(string(a.Result), true)
			}
		})
	}
	wait.Wait()
	for k := range keys {
		n := 0
		answers[k].Range(func(any, any) bool { n++; return true })
		if n != 1 {
			t.Errorf("key %d has %d different answers", k, n)
		}
	}
	if n := len(s.List(t)); n != keys {
		t.Errorf("%d effects of %d keys", n, keys)
	}
}

func refusals(t *testing.T, s *suite) {
	m := s.adding(s.Stores[0])
	for i := range 3 {
		a, err := m.Do(t.Context(), call("1", "refuse"), keep)
		r, _ := errors.AsType[*mutation.Refusal](err)
		if r == nil || r.Code != wire.CodeMutationRefused || r.Reason != "NOT_THIS" || r.Message != "not this one" || a.Repeated != (i > 0) {
			t.Fatalf("%d: %+v %v", i, a, err)
		}
	}
	if s.runs.Load() != 1 {
		t.Errorf("the function ran %d times", s.runs.Load())
	}
	if !s.NoRollback {
		s.wantList(t)
	}
}

func faults(t *testing.T, s *suite) {
	m := s.adding(s.Stores[0])
	for _, text := range []string{"fail", "panic", "large"} {
		for range 2 {
			before := s.runs.Load()
			if _, err := m.Do(t.Context(), call(text, text), keep); err == nil || codeOf(err) != "" {
				t.Errorf("%s: %v", text, err)
			}
			if s.runs.Load() != before+1 {
				t.Errorf("%s: the function did not run again", text)
			}
		}
	}
	if !s.NoRollback {
		s.wantList(t)
	}
}

func reused(t *testing.T, s *suite) {
	m := s.adding(s.Stores[0])
	if _, err := m.Do(t.Context(), call("1", "a"), keep); err != nil {
		t.Fatal(err)
	}
	other := call("1", "a")
	other.Name = "remove"
	for _, c := range []*mutation.Call{call("1", "b"), other} {
		if _, err := m.Do(t.Context(), c, keep); codeOf(err) != wire.CodeKeyReused {
			t.Errorf("%s %s: %v", c.Name, c.Input, err)
		}
	}
	spaced := call("1", "")
	spaced.Input = json.RawMessage(` { "Text" : "a" } `)
	if a, err := m.Do(t.Context(), spaced, keep); err != nil || !a.Repeated {
		t.Errorf("the same input with spaces: %v %v", a, err)
	}
	s.wantList(t, "a")
}

func expired(t *testing.T, s *suite) {
	m := s.adding(s.Stores[0])
	late := func(key string) *mutation.Call {
		c := call(key, "a")
		c.Sent = keep
		return c
	}
	for range 2 {
		if _, err := m.Do(t.Context(), late("1"), keep); codeOf(err) != wire.CodeMutationExpired {
			t.Error(err)
		}
	}
	s.wantList(t)
	if _, err := m.Do(t.Context(), call("2", "a"), keep); err != nil {
		t.Fatal(err)
	}
	if a, err := m.Do(t.Context(), late("2"), keep); err != nil || !a.Repeated { // it is there all the same
		t.Error(a, err)
	}
}

func forgotten(t *testing.T, s *suite) {
	m := s.adding(s.Stores[0])
	for i := range 5 {
		if _, err := m.Do(t.Context(), call(fmt.Sprint(i), "a"), keep); err != nil {
			t.Fatal(err)
		}
	}
	if n, err := s.Stores[0].Forget(t.Context(), time.Hour, 10); n != 0 || err != nil {
		t.Errorf("forgot %d young keys: %v", n, err)
	}
	for _, want := range []int{3, 2, 0} {
		if n, err := s.Stores[0].Forget(t.Context(), 0, 3); n != want || err != nil {
			t.Errorf("forgot %d keys, want %d: %v", n, want, err)
		}
	}
	if a, err := m.Do(t.Context(), call("1", "b"), keep); err != nil || a.Repeated {
		t.Error(a, err)
	}
}

func reopened(t *testing.T, s *suite) {
	if s.Reopen == nil {
		t.Skip("this store does not outlive its process")
	}
	if _, err := s.adding(s.Stores[0]).Do(t.Context(), call("1", "a"), keep); err != nil {
		t.Fatal(err)
	}
	s.Stores = s.Reopen(t)
	if a, err := s.adding(s.Stores[0]).Do(t.Context(), call("1", "a"), keep); err != nil || !a.Repeated {
		t.Error(a, err)
	}
	s.wantList(t, "a")
}

func constraints(t *testing.T, s *suite) {
	if s.Unique == nil {
		t.Skip("this store has no constraints")
	}
	m := mutation.Mutation{Store: s.Stores[0], Run: func(ctx context.Context, tx mutation.Tx, _ *mutation.Call) (any, []mutation.Record, error) {
		if err := s.Unique(ctx, tx); err != nil {
			return nil, nil, fmt.Errorf("of the application: %w", err)
		}
		return nil, nil, nil
	}}
	if _, err := m.Do(t.Context(), call("1", "a"), keep); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		_, err := m.Do(t.Context(), call("2", "a"), keep)
		if r, _ := errors.AsType[*mutation.Refusal](err); r == nil || r.Code != wire.CodeMutationRefused || r.Reason != mutation.Unique {
			t.Errorf("%v", err)
		}
	}
}

func after(t *testing.T, s *suite) {
	sent := 0
	m := mutation.Mutation{Store: s.Stores[0], Run: func(ctx context.Context, tx mutation.Tx, c *mutation.Call) (any, []mutation.Record, error) {
		c.After(func() { sent++ })
		switch s.runs.Add(1) {
		case 1:
			return nil, nil, errors.New("broken")
		case 2, 3:
			return nil, nil, fmt.Errorf("a deadlock: %w", mutation.ErrAgain)
		}
		return nil, nil, s.Add(ctx, tx, "a")
	}}
	if _, err := m.Do(t.Context(), call("1", "a"), keep); err == nil || sent != 0 {
		t.Errorf("it ran %d times after a fault", sent)
	}
	for range 2 {
		if _, err := m.Do(t.Context(), call("1", "a"), keep); err != nil || sent != 1 {
			t.Errorf("it ran %d times, want once: %v", sent, err)
		}
	}
	if s.runs.Load() != 4 {
		t.Errorf("the function ran %d times", s.runs.Load())
	}
	s.wantList(t, "a")
}

func givenUp(t *testing.T, s *suite) {
	ctx, cancel := context.WithCancel(t.Context())
	m := mutation.Mutation{Store: s.Stores[0], Run: func(ctx context.Context, tx mutation.Tx, _ *mutation.Call) (any, []mutation.Record, error) {
		err := s.Add(ctx, tx, "a")
		cancel()
		return nil, nil, err
	}}
	if _, err := m.Do(ctx, call("1", "a"), keep); err == nil {
		t.Error("it was done")
	}
	if !s.NoRollback {
		s.wantList(t)
	}
	if a, err := s.adding(s.Stores[0]).Do(t.Context(), call("1", "a"), keep); err != nil || a.Repeated {
		t.Error(a, err)
	}
}

func asked(t *testing.T, s *suite) {
	m := s.adding(s.Stores[0])
	if _, found, err := m.Kept(t.Context(), call("1", "a")); found || err != nil {
		t.Errorf("found %v, %v", found, err)
	}
	if _, err := m.Do(t.Context(), call("1", "a"), keep); err != nil {
		t.Fatal(err)
	}
	a, found, err := m.Kept(t.Context(), call("1", "a"))
	if !found || err != nil || !a.Repeated || len(a.Result) == 0 {
		t.Errorf("found %v: %+v %v", found, a, err)
	}
	s.wantList(t, "a")
}
