package testenv

import (
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
)

// randomSeed is drawn once, so that one value reproduces every test of a run.
var randomSeed = sync.OnceValue(rand.Uint32)

// Seed logs and returns the seed for a test's random choices. It is 1 unless TIDEWIRE_TEST_SEED is
// a number, or "random" as in make soak.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed := uint64(1)
	switch value := os.Getenv("TIDEWIRE_TEST_SEED"); value {
	case "":
	case "random":
		seed = uint64(randomSeed())
	default:
		var err error
		if seed, err = strconv.ParseUint(value, 10, 64); err != nil {
			t.Fatalf(`TIDEWIRE_TEST_SEED=%s: want a number or "random"`, value)
		}
	}
	t.Logf("TIDEWIRE_TEST_SEED=%d", seed)
	return seed
}

// Rand returns a generator seeded by [Seed]. It is safe for concurrent use.
func Rand(t testing.TB) *rand.Rand {
	t.Helper()
	return NewRand(Seed(t), 1)
}

// NewRand returns one of the independent generators of a seed. It is safe for concurrent use, as
// tests draw from hooks that the code under test calls on its own goroutines.
func NewRand(seed, stream uint64) *rand.Rand {
	return rand.New(&lockedSource{source: rand.NewPCG(seed, stream)})
}

type lockedSource struct {
	mu     sync.Mutex // guards below
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}
