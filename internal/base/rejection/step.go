package rejection

import "fmt"

// Step wraps the error of one step of a mutation with its place.
type Step struct {
	Err   error
	Index int    // of the step, from 0
	Label string // of the step, for people
	Item  *int   // the index in its list; nil if it has none
}

// Place describes where the error occurred.
func (s *Step) Place() string {
	if s.Item == nil {
		return s.Label
	}
	return fmt.Sprintf("%s, item %d", s.Label, *s.Item)
}

func (s *Step) Error() string { return s.Place() + ": " + s.Err.Error() }
func (s *Step) Unwrap() error { return s.Err }
