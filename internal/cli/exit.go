package cli

import (
	"context"
	"errors"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/wire"
)

// The exit codes beside 0. docs/reference/cli.md has them for users.
const (
	exitFailed = 1 // the same command fails again
	exitUsage  = 2 // the command line or the configuration is wrong
	exitAway   = 3 // the same command may succeed later
)

// usageError is an error of the command line.
type usageError struct{ err error }

func (e *usageError) Error() string { return e.err.Error() }
func (e *usageError) Unwrap() error { return e.err }

// lostError is a failure that may be temporary: a lost connection, or an error of the server.
type lostError struct{ err error }

func (e *lostError) Error() string { return e.err.Error() }
func (e *lostError) Unwrap() error { return e.err }

// exitCode returns the exit code for an error of run.
func exitCode(err error) int {
	var usage *usageError
	var lost *lostError
	var refused *wire.Error
	switch {
	case err == nil:
		return 0
	case errors.As(err, &usage), errors.Is(err, &wire.Error{Code: wire.CodeConfigInvalid}):
		return exitUsage
	case errors.As(err, &lost), errors.As(err, &refused) && refused.Retry > 0:
		return exitAway
	}
	for _, unfinished := range []error{server.ErrUnreachable, context.DeadlineExceeded, context.Canceled, client.ErrStopped, client.ErrUncertain} {
		if errors.Is(err, unfinished) {
			return exitAway
		}
	}
	return exitFailed
}
