package write

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/timing"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// If a SQLite table is too large for [tracer.searchKeys], a write checks only the converted keys in
// its response. Another stored key that converts to one of these has the same first columns, and
// then a value of an unusual type. So one lookup in the key's index for each converted column finds
// it. The lookups read committed rows, because the write may have deleted what it returns.

// keyLookup asks for unusual values in one column, among the keys that begin like a returned one.
type keyLookup struct {
	table row.Name
	keyConversion
	// operands has the parts of the key that the lookup uses, so that a list's rows can share one.
	operands string
}

// keyChecks is what one call has found out about its converted keys.
type keyChecks struct {
	// isEmpty has the outcome of each lookup that has run.
	isEmpty map[keyLookup]bool
	// doubtful is true for the keys that may be another row's, also if their lookup has failed.
	doubtful map[subjectName]bool
}

// conversionsToCheck returns nil if the key of a value's row needs no lookup.
func (schema *returningSchema) conversionsToCheck(r tracedRead, isKeyAdded bool) []keyConversion {
	isColumnOfTable := r.Path == nil && len(r.Row) == 1
	if isColumnOfTable || isKeyAdded && !r.mayGetRecastKey {
		return nil
	}
	return schema.unsearched[r.Table]
}

// subjectOfConverted takes the subject that a converted key names, and marks it for a check. Once
// that has put the key in doubt, it returns the subject that stands for unknown rows.
func (a *audience) subjectOfConverted(s *subject, conversions []keyConversion) *subject {
	s.conversions = conversions
	if a.keyChecks.doubtful[s.subjectName] {
		return a.subjectOf(s.scope, fields(nil).value)
	}
	return s
}

func (s *subject) needsKeyCheck() bool {
	return s.conversions != nil && s.key != "" && len(s.conditional) > 0
}

// checkKeys decides which converted keys are doubtful. As in [audience.examineBefore], the write is
// rolled back once rather than wait for a connection. Its repetition waits only if it has returned
// other keys, such as random ones.
func (a *audience) checkKeys(ctx context.Context, subjects []*subject) error {
	if !slices.ContainsFunc(subjects, (*subject).needsKeyCheck) {
		return nil
	}
	mayRepeat := a.earlier == nil
	limited, cancel := context.WithTimeout(ctx, timing.OldRows.Duration())
	defer cancel()
	limited = lanes.With(limited, lanes.Work{Repeat: lanes.ByCaller, Access: true, Second: mayRepeat})
	if err := a.lookUpKeys(limited, subjects); err != nil && mayRepeat {
		return errFormerPending
	}
	a.keyChecks.doubtful = map[subjectName]bool{}
	for _, s := range subjects {
		if slices.ContainsFunc(s.keyLookups(), func(l keyLookup) bool { return !a.keyChecks.isEmpty[l] }) {
			a.keyChecks.doubtful[s.subjectName] = true
		}
	}
	return nil
}

// checkKeysBetween runs the lookups of a transaction that was rolled back, for its repetition.
func (a *audience) checkKeysBetween(ctx context.Context, subjects []*subject) {
	limited, cancel := context.WithTimeout(ctx, unlockedLimit(ctx))
	defer cancel()
	_ = a.lookUpKeys(limited, subjects) // The repetition runs those that are missing.
}

// lookUpKeys runs the lookups that have no outcome yet.
func (a *audience) lookUpKeys(ctx context.Context, subjects []*subject) error {
	missing := map[keyLookup]*subject{}
	for _, s := range subjects {
		for _, l := range s.keyLookups() {
			if _, hasRun := a.keyChecks.isEmpty[l]; !hasRun {
				missing[l] = s
			}
		}
	}
	if len(missing) == 0 {
		return nil
	}
	if a.keyChecks.isEmpty == nil {
		a.keyChecks.isEmpty = map[keyLookup]bool{}
	}
	return a.w.db.Read(ctx, func(snapshot feed.Snapshot) error {
		for l, s := range missing {
			read, err := l.queryFor(s)
			if err != nil { // The key does not fit its type, and so stays doubtful.
				a.keyChecks.isEmpty[l] = false
				continue
			}
			found, err := snapshot.Select(ctx, read)
			if err != nil {
				return err
			}
			a.keyChecks.isEmpty[l] = len(found) == 0
		}
		return nil
	})
}

func (s *subject) keyLookups() (lookups []keyLookup) {
	if !s.needsKeyCheck() {
		return nil
	}
	for _, c := range s.conversions {
		if c.positionIn(s.table) >= 0 { // The analysis may first have assumed another key.
			lookups = append(lookups, keyLookup{s.table.Name, c, fmt.Sprintf("%q", c.operandsOf(s))})
		}
	}
	return lookups
}

func (c keyConversion) positionIn(t *row.Table) int { return slices.Index(t.Key, t.Column(c.column)) }

// operandsOf returns the parts of a key before the converted one, which a cast to a number needs
// too.
func (c keyConversion) operandsOf(s *subject) keyParts {
	count := c.positionIn(s.table)
	if c.to == row.Int {
		count++
	}
	return s.keyParts()[:count]
}

// queryFor selects a row if another stored key may convert to a subject's.
func (c keyConversion) queryFor(s *subject) (_ feed.Select, err error) {
	t := s.table
	key := make(row.Row, len(t.Columns))
	for i, part := range c.operandsOf(s) {
		key[t.Key[i]], err = row.ParseJSON(t.Columns[t.Key[i]].Type, part)
		if err != nil {
			return feed.Select{}, err
		}
	}
	b := &builder{t: t}
	b.text(selectAsK(t.Name, c.column))
	b.where(t.Key[:c.positionIn(t)], key)
	conditions := confusedAsText
	if c.to == row.Int {
		integer := b.bind(key[t.Column(c.column)])
		conditions = confusedWith(integer)
	}
	result := &row.Table{Name: t.Name, Engine: t.Engine, Columns: make([]row.Column, 1)}
	return feed.Select{Table: result, SQL: "SELECT 1 WHERE " + existsAny(b.String(), conditions...), Args: b.args}, nil
}

// confusedWith returns the ranges of the other values k that a cast may turn into an integer: the
// fractions around it, and what is outside all integers, as texts and blobs are.
func confusedWith(integer string) []string {
	return []string{
		fmt.Sprintf("k > %[1]s - 1 AND k < %[1]s", integer),
		fmt.Sprintf("k > %[1]s AND k < %[1]s + 1", integer),
		fmt.Sprint("k < ", int64(math.MinInt64)),
		fmt.Sprint("k > ", int64(math.MaxInt64)),
	}
}
