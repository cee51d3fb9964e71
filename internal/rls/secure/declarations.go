package secure

import (
	"context"
	"maps"

	"github.com/tidewire/tidewire/internal/db/survey"
)

// This file has what the engine needs to find declarations that get past policies.

// Survey describes the database. It returns nil if no policy can concern a declaration. It reads
// the catalog only if there are no plans, which have a survey already.
func (w *Watcher) Survey(ctx context.Context) (*survey.Database, error) {
	if w.catalog == nil {
		return nil, nil
	}
	set, err := w.Plans(ctx)
	switch {
	case err != nil:
		return nil, err
	case set != nil:
		return set.Survey(), nil
	}
	found, err := w.catalog.HasPolicies(ctx)
	if err != nil || !found {
		return nil, err
	}
	return w.Tables(ctx)
}

// Tables reads the catalog of PostgreSQL, whether or not it has policies.
func (w *Watcher) Tables(ctx context.Context) (*survey.Database, error) {
	config := w.Config().WithDefaults()
	return w.catalog.Survey(ctx, config.Role, config.AnonymousRole)
}

// Write is the statements of a mutation.
type Write struct {
	Statements []string
	AsRole     bool // they run under the role of the actor
}

// NoteWrite records a mutation that is not meant to get past policies.
func (w *Watcher) NoteWrite(mutation string, write Write) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.writes[mutation] = write
}

// Writes returns what [Watcher.NoteWrite] has recorded, by mutation.
func (w *Watcher) Writes() map[string]Write {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.writes)
}
