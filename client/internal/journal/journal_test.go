package journal_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/tidewire/tidewire/client/internal/journal"
)

func open(t *testing.T, path string) (*journal.Journal, []string) {
	t.Helper()
	var lines []string
	j, err := journal.Open(path, func(line []byte) error {
		lines = append(lines, string(line))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = j.Close() })
	return j, lines
}

func add(t *testing.T, j *journal.Journal, lines ...string) {
	t.Helper()
	var all [][]byte
	for _, l := range lines {
		all = append(all, []byte(l))
	}
	if err := errors.Join(j.Append(all), j.Sync(j.End())); err != nil {
		t.Fatal(err)
	}
}

// A crash may cut the file anywhere. What was whole before is there, and writing goes on behind it.
func TestWhatWasWrittenSurvivesACutAtEachByte(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log")
	j, _ := open(t, path)
	want := []string{"one", `{"two":2}`, "", "four, with ümlauts"}
	add(t, j, want...)
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for cut := range len(data) + 1 {
		part := filepath.Join(t.TempDir(), "log")
		if err := os.WriteFile(part, data[:cut], 0o600); err != nil {
			t.Fatal(err)
		}
		j, lines := open(t, part)
		if whole := bytes.Count(data[:cut], []byte("\n")); !slices.Equal(lines, want[:whole]) {
			t.Fatalf("cut at %d: %q", cut, lines)
		}
		add(t, j, "next")
		if err := j.Close(); err != nil {
			t.Fatal(err)
		}
		if _, again := open(t, part); !slices.Equal(again, append(lines, "next")) {
			t.Fatalf("cut at %d, then: %q", cut, again)
		}
	}
}

func TestADamagedLineIsLeftOut(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log")
	j, _ := open(t, path)
	add(t, j, "one", "two", "three")
	_ = j.Close()
	data, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, bytes.Replace(data, []byte("two"), []byte("twx"), 1), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, lines := open(t, path); !slices.Equal(lines, []string{"one", "three"}) {
		t.Errorf("%q", lines)
	}
}

func TestAFileHasOneProcess(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log")
	j, _ := open(t, path)
	none := func([]byte) error { return nil }
	if _, err := journal.Open(path, none); !errors.Is(err, journal.ErrInUse) {
		t.Errorf("the second: %v", err)
	}
	_ = j.Close()
	open(t, path)
}

func TestReplaceKeepsTheNewLinesAlone(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log")
	j, _ := open(t, path)
	var wait sync.WaitGroup
	for i := range 50 { // others sync meanwhile
		add(t, j, fmt.Sprint(i))
		end := j.End()
		wait.Go(func() {
			if err := j.Sync(end); err != nil {
				t.Error(err)
			}
		})
		if i%10 == 9 {
			if err := errors.Join(j.Prepare([][]byte{fmt.Append(nil, "so far ", i)}), j.Replace(j.End())); err != nil {
				t.Fatal(err)
			}
		}
	}
	add(t, j, "last")
	wait.Wait()
	_ = j.Close()
	if _, lines := open(t, path); !slices.Equal(lines, []string{"so far 49", "last"}) {
		t.Errorf("%q", lines)
	}
}

func TestLinesThatComeMeanwhileAreInTheNewFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log")
	j, _ := open(t, path)
	add(t, j, "old")
	from := j.End()
	if err := j.Prepare([][]byte{[]byte("so far")}); err != nil {
		t.Fatal(err)
	}
	add(t, j, "meanwhile")
	if err := j.Replace(from); err != nil {
		t.Fatal(err)
	}
	add(t, j, "after")
	_ = j.Close()
	if _, lines := open(t, path); !slices.Equal(lines, []string{"so far", "meanwhile", "after"}) {
		t.Errorf("%q", lines)
	}
}
