//go:build !unix

package resources

import "log/slog"

// RaiseFileLimit does nothing on this system.
func RaiseFileLimit(_ *slog.Logger, connections int) int { return connections }
