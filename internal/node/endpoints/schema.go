package endpoints

import (
	"fmt"
	"sync"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

// schema has the descriptions of the tables at one time, and the plans that rest on them. It is
// replaced as a whole when a description changes.
type schema struct {
	engine row.Engine
	// byName has each table under the names that statements use, and under its own.
	byName map[row.Name]*description
	// session is that of the latest description. It is nil before the first.
	session *session

	mu        sync.Mutex // guards below
	plans     map[planID]*analysis.Plan
	planBytes int
}

// planID has the arguments of [schema.planOf].
type planID struct{ first, sql, notNull string }

const maxPlanBytes = 16 << 20

func newSchema(engine row.Engine, byName map[row.Name]*description) *schema {
	s := &schema{engine: engine, byName: byName, plans: map[planID]*analysis.Plan{}}
	for _, d := range byName {
		if d.session != nil && (s.session == nil || d.session.readAt.After(s.session.readAt)) {
			s.session = d.session
		}
	}
	return s
}

// table returns nil unless a name stands for a table whose changes are followed.
func (s *schema) table(name row.Name) *analysis.Table {
	if known := s.byName[name]; known != nil {
		return known.table
	}
	return nil
}

// planOf analyzes a statement, unless it has a plan for the same arguments. first is as in
// [schema.resolve], and notNull as in [analysis.Analyze]. steps measures the work of this call.
func (s *schema) planOf(first, sql string, notNull []int) (_ *analysis.Plan, steps int) {
	id := planID{first, sql, fmt.Sprint(notNull)}
	s.mu.Lock()
	plan := s.plans[id]
	s.mu.Unlock()
	if plan != nil {
		return plan, 0
	}
	describe := func(name row.Name) *analysis.Table { return s.table(s.resolve(name, first)) }
	plan = analysis.Analyze(sql, s.engine, describe, notNull...)
	size := len(sql) + len(id.notNull) + plan.Size()

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.planBytes+size > maxPlanBytes {
		clear(s.plans)
		s.planBytes = 0
	}
	s.plans[id] = plan
	s.planBytes += size
	return plan, plan.Steps
}
