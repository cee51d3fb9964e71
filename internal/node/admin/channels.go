package admin

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/top"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/wire"
)

// Channel is a channel that has subscribers.
type Channel struct {
	Name    string  `json:"name"`
	Members int     `json:"subscribers"`
	Rate    float64 `json:"rate"`
	Dropped uint64  `json:"dropped"`
}

func byName(a, b Channel) int { return strings.Compare(a.Name, b.Name) }

func busiestFirst(a, b Channel) int {
	if order := cmp.Or(cmp.Compare(b.Rate, a.Rate), b.Members-a.Members); order != 0 {
		return order
	}
	return byName(a, b)
}

func (a *API) listChannels(r *http.Request) (any, error) {
	limit, err := limitOf(r)
	order, errOrder := choice(r, "sort", "name", "busy")
	if err = cmp.Or(err, errOrder); err != nil {
		return nil, err
	}
	prefix, after := r.URL.Query().Get("prefix"), r.URL.Query().Get("after")
	compare := byName
	if order == "busy" {
		if after != "" {
			return nil, wire.Errorf(wire.CodeQueryInvalid, "after needs sort=name")
		}
		compare = busiestFirst
	}
	first := top.New(limit, compare)
	a.Sessions.Hub.ScanChannels(func(c hub.ChannelStats) {
		// Live queries and probes use names that clients cannot.
		if first.Admits(Channel(c)) && c.Name > after && strings.HasPrefix(c.Name, prefix) && wire.ValidChannel(c.Name) {
			first.Add(Channel(c))
		}
	})
	l := gather(a, r, first.Sorted())
	l.Items = merge(l.Items, func(c Channel) string { return c.Name }, func(into *Channel, from Channel) {
		into.Members += from.Members
		into.Dropped += from.Dropped
		into.Rate = max(into.Rate, from.Rate) // each node sees the same publications
	})
	slices.SortFunc(l.Items, compare)
	if l.Items = l.Items[:min(limit, len(l.Items))]; len(l.Items) == limit && order != "busy" {
		l.Next = l.Items[limit-1].Name
	}
	return l, nil
}
