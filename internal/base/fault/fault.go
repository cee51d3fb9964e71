// Package fault marks the errors of writes that fail by themselves. Clients retry those for a
// bounded time, and outages without end.
package fault

import "errors"

type marked struct{ error }

func (m marked) Unwrap() error { return m.error }

// Mark returns err, marked as a fault.
func Mark(err error) error { return marked{err} }

// Is reports whether err wraps a marked error.
func Is(err error) bool { return errors.As(err, new(marked)) }
