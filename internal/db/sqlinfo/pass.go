package sqlinfo

import (
	"context"
	"slices"
	"sync"

	"github.com/tidewire/tidewire/live/row"
)

// A pass is one round of work over many tables, such as compiling all declarations at the start.
// It keeps what the catalog has answered, and lives in a context, so the answers end with that
// work. Each was read after the pass began. A server that learns of a changed schema begins
// another pass, and so never sees an answer from before the change.
type pass struct {
	tables []row.Name

	mu      sync.Mutex // guards below
	answers map[question]any
}

// passKey keeps the passes of different databases apart.
type passKey struct{ db any }

// question has a topic, which decides the type of the answer.
type question struct {
	topic   string
	subject any
}

// BeginPass returns a context in which [Once] and [OfTable] keep the answers of a database. tables
// are those about which questions are expected. db is a pointer.
func BeginPass(ctx context.Context, db any, tables []row.Name) context.Context {
	return context.WithValue(ctx, passKey{db}, &pass{tables: slices.Clone(tables), answers: map[question]any{}})
}

func (p *pass) find(q question) (answer any, found bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	answer, found = p.answers[q]
	return answer, found
}

func (p *pass) keep(q question, answer any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.answers[q] = answer
}

// Once returns the result of read. Within a pass, the first success is the result of all later
// calls with that topic and subject, so callers must not change it.
func Once[S comparable, A any](ctx context.Context, db any, topic string, subject S, read func() (A, error)) (A, error) {
	p, inPass := ctx.Value(passKey{db}).(*pass)
	if !inPass {
		return read()
	}
	if answer, found := p.find(question{topic, subject}); found {
		return answer.(A), nil
	}
	answer, err := read()
	if err == nil {
		p.keep(question{topic, subject}, answer)
	}
	return answer, err
}

// OfTable is [Once] for a fact that can be read of many tables together. The first call of a pass
// reads it of all the tables of the pass. A table that read leaves out has the zero value.
func OfTable[A any](ctx context.Context, db any, topic string, table row.Name, read func([]row.Name) (map[row.Name]A, error)) (A, error) {
	tables, subject := []row.Name{table}, any(table)
	if p, inPass := ctx.Value(passKey{db}).(*pass); inPass && slices.Contains(p.tables, table) {
		tables, subject = p.tables, nil
	}
	all, err := Once(ctx, db, topic, subject, func() (map[row.Name]A, error) { return read(tables) })
	return all[table], err
}
