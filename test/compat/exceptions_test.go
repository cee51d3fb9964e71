package compat_test

import (
	"fmt"
	"slices"
	"testing"
)

// exceptions lists the recorded results that were wrong and have been corrected. Each entry needs a
// comment that says why the released result was wrong. A failing replay prints the entry to add.
var exceptions = []exception{
	// The advice for a denied mutation was about channels, objects and queries.
	{"e2545df/replay/mutations.postgres.txt", 71, ".body.fix", `"Access is denied by default. Declare the channel, object or query with a guard that allows it. For a backend key, check its role."`, `"Sign in as a user whom the guard of this mutation allows, or change that guard."`},
	{"e2545df/replay/mutations.sqlite.txt", 71, ".body.fix", `"Access is denied by default. Declare the channel, object or query with a guard that allows it. For a backend key, check its role."`, `"Sign in as a user whom the guard of this mutation allows, or change that guard."`},
	// These messages named Go packages. The reference of errors says that messages may change.
	{"e2545df/replay/errors.postgres.txt", 19, ".body.detail", `"query: invalid input: query \"tasks\": parameter project is missing"`, `"query \"tasks\": parameter project is missing"`},
	{"e2545df/replay/errors.postgres.txt", 21, ".body.detail", `"query: invalid input: query \"tasks\": parameter project: row: not a value of the type integer: \"one\""`, `"query \"tasks\": parameter project: not a value of the type integer: \"one\""`},
	{"e2545df/replay/errors.postgres.txt", 23, ".body.detail", `"query: invalid input: query \"tasks\": the query has no parameter \"extra\""`, `"query \"tasks\": the query has no parameter \"extra\""`},
	{"e2545df/replay/errors.postgres.txt", 25, ".body.detail", `"query: invalid input: query \"search\": parameter lanes: more than 3 values"`, `"query \"search\": parameter lanes: more than 3 values"`},
	{"e2545df/replay/errors.postgres.txt", 85, ".cause", `"query: invalid input: query \"tasks\": parameter project is missing"`, `"query \"tasks\": parameter project is missing"`},
	{"e2545df/replay/errors.sqlite.txt", 19, ".body.detail", `"query: invalid input: query \"tasks\": parameter project is missing"`, `"query \"tasks\": parameter project is missing"`},
	{"e2545df/replay/errors.sqlite.txt", 21, ".body.detail", `"query: invalid input: query \"tasks\": parameter project: int is expected"`, `"query \"tasks\": parameter project: int is expected"`},
	{"e2545df/replay/errors.sqlite.txt", 23, ".body.detail", `"query: invalid input: query \"tasks\": the query has no parameter \"extra\""`, `"query \"tasks\": the query has no parameter \"extra\""`},
	{"e2545df/replay/errors.sqlite.txt", 25, ".body.detail", `"query: invalid input: query \"search\": parameter lanes: more than 3 values"`, `"query \"search\": parameter lanes: more than 3 values"`},
	{"e2545df/replay/errors.sqlite.txt", 85, ".cause", `"query: invalid input: query \"tasks\": parameter project is missing"`, `"query \"tasks\": parameter project is missing"`},
	{"e2545df/replay/mutations.postgres.txt", 65, ".body.detail", `"the input of changeCard: id: row: not a value of the type integer: \"one\""`, `"the input of changeCard: id: not a value of the type integer: \"one\""`},
	{"e2545df/replay/pages.postgres.txt", 34, ".body.detail", `"query: invalid input: query \"feed\": limit is a whole number from 1 to 4"`, `"query \"feed\": limit is a whole number from 1 to 4"`},
	{"e2545df/replay/pages.postgres.txt", 36, ".body.detail", `"query: invalid input: query \"feed\": order is one of new, top"`, `"query \"feed\": order is one of new, top"`},
	{"e2545df/replay/pages.postgres.txt", 38, ".body.detail", `"query: invalid input: query \"feed\": from needs a value for points"`, `"query \"feed\": from needs a value for points"`},
	{"e2545df/replay/pages.sqlite.txt", 34, ".body.detail", `"query: invalid input: query \"feed\": limit is a whole number from 1 to 4"`, `"query \"feed\": limit is a whole number from 1 to 4"`},
	{"e2545df/replay/pages.sqlite.txt", 36, ".body.detail", `"query: invalid input: query \"feed\": order is one of new, top"`, `"query \"feed\": order is one of new, top"`},
	{"e2545df/replay/pages.sqlite.txt", 38, ".body.detail", `"query: invalid input: query \"feed\": from needs a value for points"`, `"query \"feed\": from needs a value for points"`},
	// A forbidden delete was reported as a forbidden change.
	{"e2545df/replay/mutations.postgres.txt", 101, ".body.results[1].error.detail", `"the record may not be changed"`, `"the record may not be deleted"`},
	{"e2545df/replay/mutations.sqlite.txt", 101, ".body.results[1].error.detail", `"the record may not be changed"`, `"the record may not be deleted"`},
}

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
