package rejection

// Standby wraps the rejection of a subscription that keeps its place in the session, so that its
// client can be told when access is granted.
type Standby struct{ Err error }

func (s *Standby) Error() string { return s.Err.Error() }
func (s *Standby) Unwrap() error { return s.Err }
