package testenv

import (
	"strings"
	"sync"
)

// Buffer collects output, such as a log. It is safe for concurrent use.
type Buffer struct {
	mu   sync.Mutex // guards below
	text strings.Builder
}

// Write implements [io.Writer].
func (b *Buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

// String returns all that has been written.
func (b *Buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
