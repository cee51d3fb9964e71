// Package memory finds out how much memory the process may use.
package memory

import (
	"cmp"
	"errors"
	"math"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// assumed is the memory of a machine whose system does not tell it.
const assumed = 4 << 30

// Container returns the memory limit of the process's cgroup, or zero if there is none.
func Container() (int64, error) {
	limit, err := memlimit.FromCgroup()
	if errors.Is(err, memlimit.ErrNoLimit) || errors.Is(err, memlimit.ErrNoCgroup) || errors.Is(err, memlimit.ErrCgroupsNotSupported) {
		return 0, nil
	}
	return int64(min(limit, math.MaxInt64)), err
}

// Machine returns the physical memory.
func Machine() int64 {
	total, _ := memlimit.FromSystem() // It is zero after an error.
	return int64(cmp.Or(total, assumed))
}

// ForLiveQueries returns the default budget for the results of a node's live queries.
func ForLiveQueries() int {
	container, _ := Container() // An unknown limit counts as none.
	return int(min(budgetOf(Machine(), container, debug.SetMemoryLimit(-1)), math.MaxInt))
}

// budgetOf returns a third of the usable memory, because the heap grows to twice its live data. If
// Go's soft limit keeps the heap within that memory, it returns half of the soft limit.
func budgetOf(machine, container, soft int64) int64 {
	usable := min(machine, cmp.Or(container, machine))
	if soft <= usable {
		return soft / 2
	}
	return usable / 3
}
