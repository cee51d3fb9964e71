package endpoints

import (
	"context"
	"database/sql/driver"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"
)

const (
	// maxStatementBytes leaves room for the rest of the 1 MiB that the server takes.
	maxStatementBytes = 1_000_000
	maxTextBytes      = 1000
	// unknownStatement makes the server follow a request by its timer.
	unknownStatement = `{"sql":""}`
	// unknownWrite stands for a write that cannot be sent. It also pauses a page.
	unknownWrite = `{"sql":"CALL"}`
)

// anyValue is a parameter that the server matches with every value.
var anyValue = struct{}{}

// strays counts the statements of the process that have had no request's context. Any of them may
// belong to any request that is running.
var strays struct{ reads, writes strayCounter }

type strayCounter struct {
	atomic.Uint64
	text atomic.Pointer[string] // of the last statement; set before the count rises
}

func (s *strayCounter) count(sql string) {
	s.text.Store(&sql)
	s.Add(1)
}

// last returns the beginning of the last statement, of which there must be one.
func (s *strayCounter) last() string { return fmt.Sprintf("%.300s", *s.text.Load()) }

type recordingKey struct{}

// Untraced returns a context whose statements belong to no request, and make no page poll.
func Untraced(ctx context.Context) context.Context {
	return context.WithValue(ctx, recordingKey{}, (*recording)(nil))
}

// Record adds a statement to the request of a context. It is for drivers that bypass database/sql.
// The text has $1 for a parameter on PostgreSQL, and ? elsewhere.
func Record(ctx context.Context, sql string, args ...any) {
	record(ctx, &strays.reads, "", sql, args)
}

func record(ctx context.Context, stray *strayCounter, database, sql string, args []any) {
	rec, isKnown := ctx.Value(recordingKey{}).(*recording)
	if !isKnown {
		stray.count(sql)
	} else if rec != nil {
		rec.add(database, sql, args)
	}
}

// recording has the statements of one request. It may be used concurrently.
type recording struct {
	began                   time.Time
	strayReads, strayWrites uint64 // when it began

	mu           sync.Mutex      // guards below
	statements   map[string]bool // by their JSON; nil once it is closed
	bytes        int
	hasStatement bool
	texts        []string // of the statements
	databases    []string // their names on MySQL, percent-encoded
}

// recorded is what a request has run.
type recorded struct {
	began        time.Time
	statements   []string
	texts        []string
	databases    []string
	hasStrayRead bool
	// mayHaveWritten means that the request passes no context at all, and overlapped a stray write.
	mayHaveWritten bool
}

func newRecording() *recording {
	return &recording{
		began: time.Now(), statements: map[string]bool{},
		strayReads: strays.reads.Load(), strayWrites: strays.writes.Load(),
	}
}

func (r *recording) add(database, sql string, args []any) {
	params := make([]any, len(args))
	for i, arg := range args {
		params[i] = paramOf(arg)
	}
	encoded, err := json.Marshal(map[string]any{"sql": sql, "params": params})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hasStatement = true
	if r.statements == nil {
		return
	}
	if database != "" && !slices.Contains(r.databases, database) {
		r.databases = append(r.databases, database)
	}
	switch {
	case r.statements[string(encoded)]:
	case err == nil && r.bytes+len(encoded) <= maxStatementBytes:
		r.statements[string(encoded)] = true
		r.texts = append(r.texts, sql)
		r.bytes += len(encoded) + len(",")
	case !write.MatchString(sql):
		r.statements[unknownStatement] = true
	case !r.statements[unknownWrite]:
		r.statements[unknownWrite] = true
		r.texts = append(r.texts, "CALL")
	}
}

// hasSeen reports whether the request has run a statement, or may have.
func (r *recording) hasSeen() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.hasStatement || strays.reads.Load() != r.strayReads
}

// close returns what has run, and ignores later statements.
func (r *recording) close() recorded {
	r.mu.Lock()
	defer r.mu.Unlock()
	run := recorded{
		began: r.began, statements: slices.Collect(maps.Keys(r.statements)),
		texts:          r.texts,
		databases:      r.databases,
		hasStrayRead:   strays.reads.Load() != r.strayReads,
		mayHaveWritten: !r.hasStatement && strays.writes.Load() != r.strayWrites,
	}
	if run.hasStrayRead {
		run.statements = append(run.statements, unknownStatement)
	}
	r.statements = nil
	r.texts = nil
	return run
}

// paramOf returns an argument as the server reads it. A slice stands for its elements.
func paramOf(arg any) any {
	list := reflect.ValueOf(arg)
	_, isValuer := arg.(driver.Valuer)
	if isValuer || list.Kind() != reflect.Slice || list.Type().Elem().Kind() == reflect.Uint8 {
		return scalarOf(arg)
	}
	elements := make([]any, list.Len())
	for i := range elements {
		elements[i] = scalarOf(list.Index(i).Interface())
		if elements[i] == anyValue {
			return anyValue
		}
	}
	return elements
}

func scalarOf(arg any) any {
	value, err := driver.DefaultParameterConverter.ConvertValue(arg)
	_, isValuer := arg.(driver.Valuer)
	_, isStringer := arg.(fmt.Stringer)
	if err != nil {
		return anyValue
	}
	switch value := value.(type) {
	case nil, bool:
		return value
	case int64:
		if isValuer || !isStringer { // A driver may send the name of such a number.
			return value
		}
	case float64:
		if !math.IsNaN(value) && !math.IsInf(value, 0) {
			return value
		}
	case string:
		if len(value) <= maxTextBytes && utf8.ValidString(value) {
			return value
		}
	}
	return anyValue
}
