// Package memberdata lets the backend's guard hand a member's presence data to the subscription
// that asked it, so that the data costs no question of its own.
package memberdata

import (
	"context"
	"encoding/json"
)

type key struct{}

// Collect returns a context for a guard. [Offer] stores into data.
func Collect(ctx context.Context, data *json.RawMessage) context.Context {
	return context.WithValue(ctx, key{}, data)
}

// Offer gives data to whoever collects it. A guard calls it before it returns. Empty data and null
// are no offer.
func Offer(ctx context.Context, data json.RawMessage) {
	into, collected := ctx.Value(key{}).(*json.RawMessage)
	if collected && len(data) > 0 && string(data) != "null" {
		*into = data
	}
}
