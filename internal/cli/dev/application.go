package dev

import (
	"context"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/cli/typegen"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
)

// devApplication is what the start page shows of a configuration.
type devApplication struct {
	Declarations []devDeclaration `json:"declarations"`
	Anonymous    bool             `json:"anonymous"` // whether `tidewire serve` accepts such clients
}

// devDeclaration is a query, a mutation, a channel, a stream or a document.
type devDeclaration struct {
	Kind     string     `json:"kind"`
	Name     string     `json:"name"` // or the pattern
	Guard    string     `json:"guard"`
	Entity   string     `json:"entity,omitempty"`  // of the query or of the row guard
	Inputs   []devInput `json:"inputs,omitempty"`  // of a query or a mutation
	Columns  []string   `json:"columns,omitempty"` // of a query, in the order of its table
	Rules    []string   `json:"rules,omitempty"`   // of a mutation, beside its guard
	Call     bool       `json:"call,omitempty"`    // the backend runs the mutation, so its inputs are not known
	Presence bool       `json:"presence,omitempty"`
	History  bool       `json:"history,omitempty"`
}

type devInput struct {
	Name     string `json:"name"`
	Type     string `json:"type"` // in TypeScript
	List     bool   `json:"list,omitempty"`
	Optional bool   `json:"optional,omitempty"`
	Null     bool   `json:"null,omitempty"`
}

// describeApplication returns nil if the configuration declares nothing. The server may also have
// the previews of --database, which are left out.
func describeApplication(ctx context.Context, cfg config.Config, s *server.Server) *devApplication {
	all := []devDeclaration{}
	for _, q := range cfg.Queries {
		d := devDeclaration{Kind: "query", Name: q.Name, Guard: q.Guard, Entity: q.Entity}
		if compiled, err := s.Node.CompiledQuery(ctx, q.Name); err == nil {
			d.Inputs = inputsOf(compiled)
			for _, column := range compiled.Columns {
				d.Columns = append(d.Columns, compiled.Table.Columns[column].Name)
			}
		}
		all = append(all, d)
	}
	for _, m := range server.Drafts(s.Node, cfg) {
		all = append(all, devDeclaration{
			Kind: "mutation", Name: m.Name, Guard: m.Guard, Call: m.Write == nil,
			Inputs: mutationInputs(ctx, m), Rules: cfg.Declared().RulesOf(m.Mutation),
		})
	}
	for _, c := range cfg.Channels {
		all = append(all, devDeclaration{
			Kind: "channel", Name: c.Pattern, Guard: c.Guard, Entity: c.Row.Entity,
			Presence: c.Presence, History: c.History.Size > 0,
		})
	}
	for _, s := range cfg.DurableStreams {
		all = append(all, devDeclaration{Kind: "stream", Name: s.Pattern, Guard: s.Guard, Entity: s.Row.Entity})
	}
	for _, d := range cfg.Documents {
		all = append(all, devDeclaration{Kind: "document", Name: d.Pattern, Guard: d.Guard, Entity: d.Row.Entity})
	}
	if len(all)+len(cfg.Entities)+len(cfg.Objects) == 0 {
		return nil
	}
	return &devApplication{Declarations: all, Anonymous: cfg.Auth.Anonymous}
}

func inputsOf(q *query.Query) (inputs []devInput) {
	for _, p := range q.InputParams() {
		inputs = append(inputs, devInput{Name: p.Name, Type: typegen.TypeOf(p.Type), List: p.List, Optional: p.Optional})
	}
	if orders := slices.Sorted(maps.Keys(q.Definition.Orders)); len(orders) > 0 {
		names := typegen.TypeOf(row.Type{Kind: row.Enum, Labels: orders})
		inputs = append(inputs, devInput{Name: "order", Type: names, Optional: true})
	}
	if q.Definition.Page != (query.Page{}) {
		inputs = append(inputs, devInput{Name: "limit", Type: "number", Optional: true})
	}
	return inputs
}

func mutationInputs(ctx context.Context, m server.DeclaredMutation) (inputs []devInput) {
	if m.Write == nil {
		return nil
	}
	_ = m.Write.Prepare(ctx) // After an error, only some inputs or their types are missing.
	described, _ := m.Write.Inspect(ctx)
	for _, p := range described.Params {
		input := devInput{Name: p.Name, Type: typegen.TypeOf(p.Type), Optional: p.Optional, Null: p.Null}
		if p.List {
			input.Type = "JSON array"
		}
		inputs = append(inputs, input)
	}
	return inputs
}
