// Package ratelog rate-limits warnings that clients can cause at will, or that an outage repeats.
package ratelog

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

const (
	interval   = 10 * time.Second
	maxReasons = 64
)

// Logger logs each reason once in 10 s, and at most 64 reasons in that time. It is safe for
// concurrent use. A nil Logger discards.
type Logger struct {
	log *slog.Logger

	mu         sync.Mutex // guards below
	since      time.Time
	seen       map[string]bool
	lines      map[string]int // by group
	suppressed int
}

// New returns a Logger that writes to log.
func New(log *slog.Logger) *Logger { return &Logger{log: log} }

// Warn logs a message with its reason and the number of lines suppressed since the last one.
func (l *Logger) Warn(message, reason string) {
	if l == nil {
		return
	}
	if suppressed, ok := l.admit(reason, reason); ok {
		l.log.Warn(message, "reason", reason, "suppressed", suppressed)
	}
}

// Log is Warn for any level and attributes. The key takes the place of the reason, and is not
// logged.
func (l *Logger) Log(level slog.Level, key, message string, args ...any) {
	if l == nil {
		return
	}
	if suppressed, ok := l.admit(key, key); ok {
		l.log.Log(context.Background(), level, message, append(args, "suppressed", suppressed)...)
	}
}

// admit decides whether a line is logged. A group has at most maxSubjects reasons in an interval.
func (l *Logger) admit(reason, group string) (suppressed int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.since) >= interval {
		l.since, l.seen = time.Now(), map[string]bool{}
		l.lines = map[string]int{}
	}
	if l.seen[reason] || len(l.seen) == maxReasons || l.lines[group] == maxSubjects {
		l.suppressed++
		return 0, false
	}
	l.seen[reason] = true
	l.lines[group]++
	suppressed, l.suppressed = l.suppressed, 0
	return suppressed, true
}

type contextKey struct{}

// Context returns a context that carries l.
func (l *Logger) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, contextKey{}, l)
}

// From returns the Logger of a context, or nil.
func From(ctx context.Context) *Logger {
	l, _ := ctx.Value(contextKey{}).(*Logger)
	return l
}
