//go:build unix

package resources

import (
	"log/slog"

	"golang.org/x/sys/unix"
)

// sparedFiles is the number of descriptors that are reserved for everything but connections.
const sparedFiles = 64

// RaiseFileLimit raises the limit of open files as far as it may, because each connection takes a
// descriptor. It returns how many connections are possible, at most the configured number. The
// server then refuses further clients with a delay, instead of dropping them.
func RaiseFileLimit(log *slog.Logger, connections int) int {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		log.Warn("cannot read the open file limit", "error", err)
		return connections
	}
	if limit.Cur < limit.Max {
		raised := limit
		raised.Cur = limit.Max
		if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &raised); err != nil {
			log.Warn("cannot raise the open file limit", "limit", limit.Cur, "hard", limit.Max, "error", err)
		} else {
			limit = raised
		}
	}
	log.Info("open file limit", "limit", uint64(limit.Cur))
	if most := max(int64(limit.Cur)-sparedFiles, 16); limit.Cur < 1<<31 && most < int64(connections) {
		log.Warn("limits.connections and http_connections are lowered to fit the open file limit; raise the hard limit (ulimit -Hn, LimitNOFILE)",
			"limit", uint64(limit.Cur), "configured", connections)
		return int(most)
	}
	return connections
}
