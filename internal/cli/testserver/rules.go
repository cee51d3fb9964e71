package testserver

import (
	"context"
	"fmt"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
)

// testMutation is what a test needs to explain the outcome of a mutation.
type testMutation struct {
	// Rules has a line for each condition that the mutation must meet.
	Rules []string `json:"rules"`
	// Lookup selects the record that a single update or delete names, with the inputs in Keys as
	// its parameters. It tells a hidden record from a missing one, which clients cannot.
	Lookup string   `json:"lookup,omitempty"`
	Keys   []string `json:"keys,omitempty"`
}

func describeMutations(ctx context.Context, cfg config.Config, declared []server.DeclaredMutation, engine row.Engine) map[string]testMutation {
	all := map[string]testMutation{}
	for _, m := range declared {
		described := testMutation{Rules: append([]string{"guard: " + m.Guard}, cfg.Declared().RulesOf(m.Mutation)...)}
		if w := m.Write; w != nil && m.Entity != "" && m.Insert == nil && m.Upsert == nil && w.Prepare(ctx) == nil {
			d := w.Describe()
			var tests []string
			for i, column := range d.Key { // The inputs for the key come first.
				tests = append(tests, fmt.Sprintf("%s = $%d", sqltext.Quote(column), i+1))
				described.Keys = append(described.Keys, d.Params[i].Name)
			}
			table := row.ParseName(engine, cfg.Declared().EntityNamed(m.Entity).From)
			described.Lookup = fmt.Sprintf("SELECT 1 FROM %s.%s WHERE %s", sqltext.Quote(table.Schema), sqltext.Quote(table.Table), strings.Join(tests, " AND "))
		}
		all[m.Name] = described
	}
	return all
}
