// Package resources fits a server to the memory and the open files that its process may use.
package resources

import (
	"log/slog"
	"runtime/debug"

	"github.com/tidewire/tidewire/internal/base/memory"
	"github.com/tidewire/tidewire/internal/base/units"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/server/configfile"
)

// softLimitPercent leaves a part of the container's memory for what Go's collector does not count,
// such as socket buffers and SQLite's pages.
const softLimitPercent = 90

// Memory says how much memory the process may use.
type Memory struct {
	// Container returns the limit of the container, or zero if it has none. It may be nil.
	Container func() (bytes int64, err error)
	// Setting is the value of GOMEMLIMIT.
	Setting string
}

// Fit adapts the defaults of a loaded configuration, and Go's collector, to the memory that
// the process may use.
func (m Memory) Fit(file *configfile.Loader, cfg *config.Config, logger *slog.Logger) error {
	usable, source := m.limit(logger)
	if usable == 0 {
		usable, source = memory.Machine(), "machine"
	}
	given, err := file.GivenKeys()
	if err != nil {
		return err
	}
	fit := cfg.FitMemory(usable, given)
	for _, l := range fit.Lowered {
		logger.Info("a default is lowered to fit the memory limit", "key", l.Key, "from", l.From, "to", l.To, "memory", usable, "source", source)
	}
	if cfg.Database != "" && cfg.Limits.LiveBytes == 0 {
		logger.Info("a default follows the memory limit", "key", "limits.live_bytes", "to", memory.ForLiveQueries(), "memory", usable, "source", source)
	}
	if len(fit.Excessive) > 0 {
		logger.Warn("these settings allow more memory than the process may use; lower them, or raise its limit",
			"keys", fit.Excessive, "need", fit.Need, "memory", usable, "source", source)
	}
	return nil
}

// limit returns the memory that the process may use and what says so, or zero. In a container
// it also sets Go's soft limit, unless GOMEMLIMIT has done that.
func (m Memory) limit(logger *slog.Logger) (bytes int64, source string) {
	var container int64
	if m.Container != nil {
		var err error
		container, err = m.Container()
		if err != nil {
			logger.Info("the memory limit of the container is unknown; set GOMEMLIMIT if there is one", "error", err)
		}
	}
	soft, _ := units.Bytes(m.Setting) // The runtime has checked it, and "off" is no limit.
	switch {
	case container == 0:
		return soft, "GOMEMLIMIT"
	case m.Setting == "":
		soft = container / 100 * softLimitPercent
		debug.SetMemoryLimit(soft)
		logger.Info("the soft memory limit follows the container's", "soft_limit", soft, "memory", container)
	case soft > container:
		logger.Warn("GOMEMLIMIT is above the memory limit of the container", "GOMEMLIMIT", m.Setting, "memory", container)
	}
	return container, "cgroup"
}
