package endpoints

import (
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

	mu        sync.Mutex // guards below
	plans     map[string]*analysis.Plan
	planBytes int
}

const maxPlanBytes = 16 << 20

func newSchema(engine row.Engine, byName map[row.Name]*description) *schema {
	return &schema{engine: engine, byName: byName, plans: map[string]*analysis.Plan{}}
}

// table returns nil unless a name stands for a table whose changes are followed.
func (s *schema) table(name row.Name) *analysis.Table {
	if known := s.byName[name]; known != nil {
		return known.table
	}
	return nil
}

// planOf analyzes a statement, unless it has a plan for the same text.
func (s *schema) planOf(sql string) *analysis.Plan {
	s.mu.Lock()
	plan := s.plans[sql]
	s.mu.Unlock()
	if plan != nil {
		return plan
	}
	plan = analysis.Analyze(sql, s.engine, s.table)
	size := len(sql) + plan.Size()

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.planBytes+size > maxPlanBytes {
		clear(s.plans)
		s.planBytes = 0
	}
	s.plans[sql] = plan
	s.planBytes += size
	return plan
}
