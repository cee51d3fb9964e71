package compat_test

import (
	"fmt"
	"slices"
	"testing"
)

// exceptions lists the recorded results that were wrong and have been corrected. Each entry needs a
// comment that says why the released result was wrong. A failing replay prints the entry to add.
var exceptions = []exception{}

// exception allows one difference from one line of a recording.
type exception struct {
	// Recording is the file's path below testdata.
	Recording string
	Line      int
	// Path names the value within the line. Released and Current are JSON, or "absent".
	Path, Released, Current string
}

func (e exception) String() string {
	return fmt.Sprintf("{%q, %d, %q, %#q, %#q}", e.Recording, e.Line, e.Path, e.Released, e.Current)
}

// judge returns a problem for each difference in a recording that has no exception, and for each of
// the recording's exceptions that has no difference.
func judge(recording string, found, allowed []exception) []string {
	var problems []string
	for _, e := range found {
		if !slices.Contains(allowed, e) {
			problems = append(problems, fmt.Sprintf("testdata/%s:%d: %s was %s, and is %s\nif this corrects a wrong result, add the exception %s",
				e.Recording, e.Line, e.Path, e.Released, e.Current, e))
		}
	}
	for _, e := range allowed {
		if e.Recording == recording && !slices.Contains(found, e) {
			problems = append(problems, fmt.Sprintf("the exception %s no longer applies", e))
		}
	}
	return problems
}

func TestExceptionsNameRecordings(t *testing.T) {
	var recordings []string
	for _, script := range scripts(t) {
		for _, engine := range enginesOf(script) {
			recordings = append(recordings, recordingOf(script, engine))
		}
	}
	for _, e := range exceptions {
		if !slices.Contains(recordings, e.Recording) {
			t.Errorf("the exception %s names no recording", e)
		}
	}
}

func TestAnExceptionAllowsExactlyOneDifference(t *testing.T) {
	corrected := exception{"a.txt", 3, ".total", "1", "2"}
	other := exception{"a.txt", 3, ".total", "1", "3"}
	elsewhere := exception{"b.txt", 3, ".total", "1", "2"}
	for _, c := range []struct {
		name           string
		found, allowed []exception
		problems       int
	}{
		{"no exception", []exception{corrected}, nil, 1},
		{"matching exception", []exception{corrected}, []exception{corrected}, 0},
		{"another value", []exception{other}, []exception{corrected}, 2},
		{"obsolete exception", nil, []exception{corrected}, 1},
		{"another recording", []exception{corrected}, []exception{elsewhere}, 1},
	} {
		if got := judge("a.txt", c.found, c.allowed); len(got) != c.problems {
			t.Errorf("%s: problems = %q, want %d", c.name, got, c.problems)
		}
	}
}
