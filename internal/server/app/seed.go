package app

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/tidewire/tidewire/internal/node/access"
)

const typeSeed = "seed"

// Seed is meant for DocumentOptions.Seed of package tidewire. It is never cached.
func (z *Authorizer) Seed(ctx context.Context, what access.Access) ([]byte, error) {
	q := question{Type: typeSeed, Channel: what.Channel, Params: what.Params}
	a, err := z.ask(ctx, q, nil)
	if err != nil {
		return nil, err
	}
	if a.Refuse != nil {
		return nil, fmt.Errorf("the application refused it: %w", a.refusal())
	}
	var update []byte
	if json.Unmarshal(a.Data, &update) != nil {
		return nil, z.failed(q, errors.New("the answer needs data: a Yjs update in base64, or null"))
	}
	return update, nil
}
