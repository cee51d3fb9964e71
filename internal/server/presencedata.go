package server

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/server/config"
)

// presenceData returns the ChannelOptions.PresenceData of a channel, or nil if it has no
// presence_data. A claim that the actor lacks is null.
func presenceData(c config.Channel) func(context.Context, node.Access) (any, error) {
	if len(c.PresenceData) == 0 {
		return nil
	}
	paths, invalid := c.PresenceClaims() // The configuration's check has reported an error.
	return func(_ context.Context, a node.Access) (any, error) {
		data := make(map[string]any, len(paths))
		for field, path := range paths {
			data[field] = actorValue(a.Actor, path)
		}
		return data, invalid
	}
}

func actorValue(actor node.Actor, path []string) any {
	if !slices.Equal(path, []string{"id"}) {
		value, _ := claims.Lookup(actor.Claims, path)
		return value
	}
	if actor.ID == "" {
		return nil
	}
	return actor.ID
}
