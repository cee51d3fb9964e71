package objects

import (
	"context"
	"net/http"

	"github.com/tidewire/tidewire/internal/attach"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/internal/node/visit"
	"github.com/tidewire/tidewire/node/access"
)

// links is what the objects share with the rest of their node.
type links struct {
	Rows rowguard.Link
	Door visit.Door
}

type linkPoint = attach.Point[links]

// door implements [visit.Door].
type door struct{ objects *Objects }

func (d door) Admit(r *http.Request, s visit.Subject, action access.Action) (visit.Visit, error) {
	c, err := d.objects.admit(r, s, action)
	if err != nil {
		return nil, err
	}
	return admitted{d.objects, c}, nil
}

// admitted implements [visit.Visit].
type admitted struct {
	objects *Objects
	caller  caller
}

func (a admitted) IsBackend() bool { return a.caller.backend }

func (a admitted) End() { a.caller.end() }

func (a admitted) Stay(ctx context.Context) (context.Context, func(), error) {
	free, err := a.objects.place(a.caller)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := a.objects.within(ctx, a.caller)
	return ctx, func() {
		cancel()
		free()
	}, nil
}

func (a admitted) Clear(allowed context.Context) error {
	if a.caller.backend {
		return nil
	}
	return a.objects.awaitOrders(allowed, a.objects.ticketsFor(a.caller.row))
}

// subjectOf describes an object for its guards. Its guard is nil if no pattern matches.
func (o *Objects) subjectOf(id string) visit.Subject {
	s := visit.Subject{Kind: "object", Name: id}
	if declared, params, ok := o.rules.Match(id); ok {
		s.Params, s.Guard, s.Row = params, &declared.guard, declared.row
	}
	return s
}

// admit finds out who asks, a backend or a client, and asks the guards about a client. Without an
// error, the caller must be ended.
func (o *Objects) admit(r *http.Request, s visit.Subject, action access.Action) (c caller, err error) {
	admission := o.Admissions.Begin()
	rechecks := o.rechecks.Load()
	err = o.Door.Check(r, func() error {
		c, err = o.identify(r)
		return err
	})
	c.subject = s
	c.admission = admission
	c.rechecks = rechecks
	if err == nil && !c.backend {
		err = o.allow(r.Context(), c.grant, s, action)
	}
	if err == nil && action == access.Publish && !c.backend {
		c.pays, err = o.charge(c)
	}
	if err == nil {
		c.row, err = o.askRowGuard(r.Context(), c, action)
	}
	if err != nil {
		c.end()
	}
	return c, err
}

func (c caller) end() {
	c.admission.End()
	c.row.Release()
}
