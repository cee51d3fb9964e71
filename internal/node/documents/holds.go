package documents

import (
	"context"

	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/rowguard"
)

// holds are the row guards of all aliases of a document, for one action. Their answer is yes only
// if that of each is. A failure, which is final, takes precedence over a no, and a no over an
// undecided answer.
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
func (hs holds) decide(ask func(*rowguard.Hold) error) error { return joinAnswers(hs, ask) }

func joinAnswers[T any](all []T, ask func(T) error) (joined error) {
	for _, one := range all {
		switch answer := ask(one); {
		case answer == nil:
		case isFailure(answer):
			return answer
		case joined == nil || rowguard.Undecided(joined):
			joined = answer
		}
	}
	return joined
}

func isFailure(answer error) bool {
	return answer != nil && !access.Denied(answer) && !rowguard.Undecided(answer)
}

// questions are those of a member's holds.
type questions []rowguard.Question

func (hs holds) ask() questions {
	all := make(questions, len(hs))
	for i, h := range hs {
		all[i] = h.Ask()
	}
	return all
}

func (qs questions) wait(ctx context.Context) error {
	return joinAnswers(qs, func(q rowguard.Question) error { return q.Wait(ctx) })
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
