package queries

import "github.com/tidewire/tidewire/wire"

// Redeclare takes the declarations of queries that have never run: see [live.Engine.Redeclare].
// Subscribers of a changed query get its new result without subscribing again.
func (qs *Queries) Redeclare(from *Queries, unchanged func(query string) bool) {
	qs.mu.Lock()
	qs.guards = from.guards
	end := qs.engine.Redeclare(from.engine, unchanged)
	qs.mu.Unlock()
	end()
}

// redeclared reports whether the subscription was allowed by a guard that is no longer in force.
func (s *subscription) redeclared() bool { return s.rules != s.queries.rulesOf(s.name) }

// restart asks the guard and reads, under the present declarations.
func (s *subscription) restart() {
	s.leave()
	if err := s.Begin(wire.Command{}); err != nil {
		s.fail(err)
	}
}
