package query_test

import (
	"math/rand/v2"
	"testing"

	"go.uber.org/goleak"

	"github.com/tidewire/tidewire/internal/testenv"
)

//testenv:norace The compiler starts no goroutine. Only its tests do, to ask the databases.

func TestMain(m *testing.M) { goleak.VerifyTestMain(testenv.M{M: m}) }

// random returns a generator whose seed is logged and can be set by TIDEWIRE_TEST_SEED.
func random(t testing.TB) *rand.Rand {
	seed := testenv.Seed(t)
	return testenv.NewRand(seed, 1)
}

func newRand(seed, stream uint64) *rand.Rand { return testenv.NewRand(seed, stream) }

func pick[T any](rng *rand.Rand, list []T) T { return list[rng.IntN(len(list))] }
