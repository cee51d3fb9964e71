//go:build !unix

package cli

import "log/slog"

// raiseFileLimit does nothing on this system.
func raiseFileLimit(_ *slog.Logger, connections int) int { return connections }
