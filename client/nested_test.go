package client_test

import (
	"context"
	"testing"

	"github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/mutation"
)

func TestMutateFromAHandlerDoesNotWaitForItsCaller(t *testing.T) {
	t.Parallel()
	n := startNode(t, "", tidewire.Options{})
	c := n.connect(client.Options{})
	for name, inner := range map[string]string{"outer": "inner", "inner": ""} {
		check(t, n.Mutation(tidewire.Mutation{Name: name, Guard: tidewire.Public, Run: mutation.Mutation{
			Store: mutation.NewMemory(),
			Run: func(ctx context.Context, _ mutation.Tx, _ *mutation.Call) (any, []mutation.Record, error) {
				if inner == "" {
					return name, nil, nil
				}
				result, err := c.Mutate(ctx, inner, nil, client.MutateOptions{})
				return result, nil, err
			},
		}}))
	}
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	if result, err := c.Mutate(ctx, "outer", nil, client.MutateOptions{}); err != nil || string(result) != `"inner"` {
		t.Errorf("Mutate = %s, %v", result, err)
	}
}
