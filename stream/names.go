package stream

import (
	"strings"

	"github.com/tidewire/tidewire/internal/base/logs"
)

// Names returns the names with a prefix whose logs have entries, in no order. It does not count as
// a use of the logs.
func (m *Memory) Names(prefix string) (names []string) {
	var matching []*memoryLog
	m.mu.Lock()
	for name, l := range m.logs {
		if strings.HasPrefix(name, prefix) {
			matching = append(matching, l)
		}
	}
	m.mu.Unlock()
	for _, l := range matching {
		if m.tidy(l) {
			names = append(names, l.name)
		}
	}
	return names
}

// tidy frees the expired entries of a log, and reports whether any are left. It removes the empty
// log of a record, since a store of records evicts none.
func (m *Memory) tidy(l *memoryLog) (hasEntries bool) {
	l.order.Lock()
	defer l.order.Unlock()
	now := m.now()
	l.mu.Lock()
	m.countLocked(l, l.trimLocked(l.retain, now))
	hasEntries = l.start < len(l.entries)
	l.mu.Unlock()
	if hasEntries || !logs.IsRecord(l.name) {
		return hasEntries
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.logs[l.name] == l {
		m.removeLocked(l)
	}
	return false
}
