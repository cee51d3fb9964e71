package rejection

// Advised is an error whose code has several causes, and so cannot say what to do about this one.
type Advised struct {
	Err error
	// Fix replaces the advice of the code in an HTTP response.
	Fix string
}

func (a *Advised) Error() string { return a.Err.Error() }
func (a *Advised) Unwrap() error { return a.Err }
