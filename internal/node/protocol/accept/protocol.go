package accept

import (
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/internal/node/rest"
)

// Protocol is one way for a client to reach a session.
type Protocol struct {
	// Name is what operators see.
	Name string
	// NameOf, if not nil, chooses between Name and OtherNames for a connection whose transport can
	// change.
	NameOf     func(*hub.Conn) string
	OtherNames []string

	Dialect dialect.Dialect
	// Framing is how the hub frames messages. Nil means WebSocket.
	Framing *hub.Framing
	// Routes returns the operations that let clients in. They open sessions in the given form.
	Routes func(*Acceptor, hub.Form) []rest.Route
}

// Protocols are those of a node. The index of each is its [hub.Form].
type Protocols []Protocol

// Names returns all that [Protocols.NameOf] can return.
func (ps Protocols) Names() (names []string) {
	for _, p := range ps {
		names = append(names, p.Name)
		names = append(names, p.OtherNames...)
	}
	return names
}

// NameOf returns what operators see as the protocol of a connection.
func (ps Protocols) NameOf(c *hub.Conn) string {
	p := &ps[c.Form()]
	if p.NameOf != nil {
		return p.NameOf(c)
	}
	return p.Name
}

// Dialects returns the dialect of each form.
func (ps Protocols) Dialects() (table dialect.Table) {
	for _, p := range ps {
		table = append(table, p.Dialect)
	}
	return table
}

// Framings returns the framings of the forms that are not WebSocket.
func (ps Protocols) Framings() map[hub.Form]hub.Framing {
	framings := map[hub.Form]hub.Framing{}
	for form, p := range ps {
		if p.Framing != nil {
			framings[hub.Form(form)] = *p.Framing
		}
	}
	return framings
}

// Routes returns the operations of all protocols.
func (ps Protocols) Routes(a *Acceptor) (routes []rest.Route) {
	for form, p := range ps {
		routes = append(routes, p.Routes(a, hub.Form(form))...)
	}
	return routes
}
