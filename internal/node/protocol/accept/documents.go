package accept

import (
	"errors"
	"net/http"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/wire"
)

// DocumentRoutes returns the handshakes of the Yjs providers.
func (a *Acceptor) DocumentRoutes() []rest.Route {
	return []rest.Route{
		rest.ForAll("/v1/hocuspocus", a.serveDocuments(a.acceptHocuspocus)),
		rest.ForAll("/v1/yjs/{name}", a.serveDocuments(a.acceptYjs)),
	}
}

// serveDocuments answers what is wrong with a handshake. accept returns the error of the upgrade.
func (a *Acceptor) serveDocuments(accept func(http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !a.Documents.Enabled() {
			a.Problems.Write(w, wire.Errorf(wire.CodeNotFound, "this server declares no documents"))
			return
		}
		err := hub.CheckHandshake(r)
		if err == nil {
			err = accept(w, r)
		}
		if _, refused := errors.AsType[*wire.Error](err); refused {
			a.recordOverload(r, err)
			a.Problems.Write(w, err)
		} else if err != nil {
			a.refuseHandshake(w, err)
		}
	}
}

func (a *Acceptor) acceptHocuspocus(w http.ResponseWriter, r *http.Request) error {
	if err := a.admitStranger(r); err != nil {
		return err
	}
	return a.Documents.AcceptHocuspocus(w, r)
}

func (a *Acceptor) acceptYjs(w http.ResponseWriter, r *http.Request) error {
	arrival := a.Documents.Arrivals.Begin()
	grant, err := a.Admit(r, arrival)
	if err == nil {
		return a.Documents.AcceptYjs(w, r, r.PathValue("name"), grant, arrival)
	}
	arrival.End()
	if errors.Is(err, &wire.Error{Code: wire.CodeSocketUnauthenticated}) && a.mayTell(r) {
		return a.Documents.RejectYjs(w, r, wire.AsError(err).Message)
	}
	return err
}
