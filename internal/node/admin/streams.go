package admin

import (
	"net/http"
	"strings"

	"github.com/tidewire/tidewire/internal/node/durable"
)

func (a *API) listStreams(r *http.Request) (any, error) {
	limit, err := limitOf(r)
	if err != nil {
		return nil, err
	}
	prefix, after := r.URL.Query().Get("prefix"), r.URL.Query().Get("after")
	open := a.Streams.Open(r.Context(), func(name string) bool { return name > after && strings.HasPrefix(name, prefix) }, limit)
	l := gather(a, r, open)
	l.Items = merge(l.Items, func(s durable.Info) string { return s.Name }, func(into *durable.Info, from durable.Info) {
		into.Subscribers += from.Subscribers
	})
	if len(l.Items) >= limit {
		l.Items = l.Items[:limit]
		l.Next = l.Items[limit-1].Name
	}
	return l, nil
}
