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

type recordingKey struct{}

// Untraced returns a context whose statements belong to no request, and neither pause a page nor
// make it poll.
func Untraced(ctx context.Context) context.Context {
	return context.WithValue(ctx, recordingKey{}, (*recording)(nil))
}

// Record adds a statement to the request of a context. It is for drivers that bypass database/sql.
// The text has $1 for a parameter on PostgreSQL, and ? elsewhere.
func Record(ctx context.Context, sql string, args ...any) {
	record(ctx, call{sql: sql, args: args, returnsRows: true})
}

// call is a statement as a driver gets it.
type call struct {
	sql         string
	args        []any
	database    string // its name on MySQL, percent-encoded
	returnsRows bool
}

// statement is a call as Tidewire gets it.
type statement struct {
	sql, database string
	json          string // empty if it cannot be sent
}

func (c call) encode() statement {
	params := make([]any, len(c.args))
	for i, arg := range c.args {
		params[i] = paramOf(arg)
	}
	encoded, _ := json.Marshal(map[string]any{"sql": c.sql, "params": params}) // An error leaves it empty.
	return statement{sql: c.sql, database: c.database, json: string(encoded)}
}

func record(ctx context.Context, c call) {
	rec, isKnown := ctx.Value(recordingKey{}).(*recording)
	if !isKnown {
		strays.add(c)
	} else if rec != nil {
		rec.add(c.encode())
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
	texts        []string   // of the statements
	databases    []string   // their names on MySQL, percent-encoded
	aftermath    *aftermath // gets the statements after closeFor
}

// recorded is what a request has run.
type recorded struct {
	began        time.Time
	statements   []string
	texts        []string
	databases    []string
	hasStrayRead bool
}

func newRecording() *recording {
	return &recording{
		began: time.Now(), statements: map[string]bool{},
		strayReads: strays.reads.Load(), strayWrites: strays.writes.Load(),
	}
}

func (r *recording) add(s statement) {
	r.mu.Lock()
	r.hasStatement = true
	if r.statements != nil {
		r.storeLocked(s)
	}
	after := r.aftermath
	r.mu.Unlock()
	if after != nil {
		after.add(s)
	}
}

func (r *recording) storeLocked(s statement) {
	if s.database != "" && !slices.Contains(r.databases, s.database) {
		r.databases = append(r.databases, s.database)
	}
	switch {
	case r.statements[s.json]:
	case s.json != "" && r.bytes+len(s.json) <= maxStatementBytes:
		r.statements[s.json] = true
		r.texts = append(r.texts, s.sql)
		r.bytes += len(s.json) + len(",")
	case !write.MatchString(s.sql):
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

// close ends the recording of a response that gets no ticket. After closeFor, it does nothing.
func (r *recording) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.statements = nil
	r.texts = nil
}

// closeFor returns what has run, and passes later statements on to an aftermath.
func (r *recording) closeFor(after *aftermath) recorded {
	r.mu.Lock()
	defer r.mu.Unlock()
	run := recorded{
		began: r.began, statements: slices.Collect(maps.Keys(r.statements)),
		texts:        r.texts,
		databases:    r.databases,
		hasStrayRead: strays.reads.Load() != r.strayReads,
	}
	r.statements = nil
	r.texts = nil
	r.aftermath = after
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
