package documents

import (
	"context"

	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/node/access"
)

// holds are the row guards of all aliases of a document, for one action. Their answer is yes only
// if that of each is. A failure, which is final, takes precedence over a no.
type holds []*rowguard.Hold

// openHolds returns the holds that it has opened also after an error, for the caller to release.
func (s *Service) openHolds(ctx context.Context, aliases []alias, r rowguard.Request) (all holds, err error) {
	for _, a := range aliases {
		r.Rule = a.decl.rule
		r.Name = a.name
		h, err := s.Rows.Guards.Open(ctx, r)
		if err != nil {
			return all, err
		}
		if h != nil { // a trusted actor needs none
			all = append(all, h)
		}
	}
	return all, nil
}

// decide joins the answers that ask gets from the holds.
func (hs holds) decide(ask func(*rowguard.Hold) error) (denial error) {
	for _, h := range hs {
		err := ask(h)
		if err != nil && !access.Denied(err) {
			return err
		}
		if denial == nil {
			denial = err
		}
	}
	return denial
}

func (hs holds) answer() error { return hs.decide((*rowguard.Hold).Answer) }

func (hs holds) sync(ctx context.Context) error {
	return hs.decide(func(h *rowguard.Hold) error { return h.Sync(ctx) })
}

func (hs holds) confirm(ctx context.Context) error {
	return hs.decide(func(h *rowguard.Hold) error { return h.Confirm(ctx) })
}

func (hs holds) watch(w rowguard.Watcher) {
	for _, h := range hs {
		h.Watch(w)
	}
}

func (hs holds) setActor(ctx context.Context, actor access.Actor) {
	for _, h := range hs {
		h.SetActor(ctx, actor)
	}
}

func (hs holds) release() {
	for _, h := range hs {
		h.Release()
	}
}
