package sse

import (
	"encoding/json"
	"net/http"

	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/wire"
)

const maxLast = 1000

// Command returns the subscribe frame for a request whose path has a {channel} or a query's {name}.
func Command(r *http.Request) ([]byte, error) {
	q := r.URL.Query()
	c := map[string]any{"type": wire.TypeSubscribe, "sid": "events"}
	if name := r.PathValue("name"); name != "" {
		c["query"] = name
	} else {
		c["channel"] = r.PathValue("channel")
	}
	if input := q.Get("input"); input != "" {
		if !json.Valid([]byte(input)) {
			return nil, wire.Errorf(wire.CodeInputInvalid, "input is not JSON")
		}
		c["input"] = json.RawMessage(input)
	}
	last, err := rest.Number(q, "last", 0, maxLast)
	if err != nil {
		return nil, err
	}
	// The header wins, because a browser reconnects to the same URL with a newer position.
	source, id := "Last-Event-ID", r.Header.Get("Last-Event-ID")
	if id == "" {
		source, id = "since", q.Get("since")
	}
	if id != "" {
		offset, epoch, err := parseID(id)
		if err != nil {
			return nil, wire.Errorf(wire.CodeQueryInvalid, "%s must be the id of an event, OFFSET@EPOCH", source)
		}
		c["since"] = map[string]any{"offset": offset, "epoch": epoch}
	} else if last > 0 {
		c["since"] = map[string]any{"last": last}
	}
	return wire.Marshal(c)
}
