// Package buildinfo tells which version of Tidewire a program contains.
package buildinfo

import (
	"cmp"
	"runtime/debug"
	"sync"
)

const module = "github.com/tidewire/tidewire"

// Version returns the version of Tidewire's module, also in a program that embeds a node. Between
// releases, Go derives it from the commit.
var Version = sync.OnceValue(func() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, m := range append(info.Deps, &info.Main) {
			if m.Path == module {
				return cmp.Or(m.Version, "unknown")
			}
		}
	}
	return "unknown"
})
