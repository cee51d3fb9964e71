package testenv_test

import (
	"flag"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// skipRecorder notes a skip, and lets the test go on.
type skipRecorder struct {
	testing.TB
	skipped bool
}

func (r *skipRecorder) Skip(...any) { r.skipped = true }

func TestRareTestRunsOnlyInMakeLongOrByName(t *testing.T) {
	run := flag.Lookup("test.run").Value
	defer func(before string) { _ = run.Set(before) }(run.String())
	for _, c := range []struct {
		name, run, long, ordinary string
		skipped                   bool
	}{
		{name: "make test", skipped: true},
		{name: "a later stage of CI", run: ".", ordinary: "1", skipped: true},
		{name: "by name", run: "TestA"},
		{name: "make long", long: "1"},
	} {
		t.Setenv("TIDEWIRE_TEST_SPEED", "")
		t.Setenv("TIDEWIRE_TEST_LONG", c.long)
		t.Setenv(testenv.OnlyOrdinary, c.ordinary)
		if err := run.Set(c.run); err != nil {
			t.Fatal(err)
		}
		recorder := &skipRecorder{TB: t}
		testenv.Rare(recorder)
		if recorder.skipped != c.skipped {
			t.Errorf("%s: skipped = %t, want %t", c.name, recorder.skipped, c.skipped)
		}
	}
}
