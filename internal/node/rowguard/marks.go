package rowguard

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/live/row"
)

// Marks let a device tell a row from an earlier one with its key, also if no node has seen the
// deletion. Each has the form "source:hash", and only those with one source can be compared. A hash
// can be guessed, so marks are made only of columns that the entity shows to the actor.
type Marks struct {
	// Created stands for the row's time of creation.
	Created string `json:"created,omitempty"`
	// Audience stands for the columns that the rule reads.
	Audience string `json:"audience,omitempty"`
}

// Marks reads the row of a hold.
func (h *Hold) Marks(ctx context.Context) (Marks, error) {
	g, rule := h.guards, h.key.rule
	audience, err := g.ledger.audienceOf(ctx, rule.Entity)
	if err != nil {
		return Marks{}, g.told(rule, err)
	}
	h.mu.Lock()
	actor := attributes(h.actor)
	h.mu.Unlock()
	table, found, err := g.opts.Engine.ReadShown(ctx, rule.Entity, &h.key, actor, func(column string) bool {
		return isCreationColumn(column) || slices.Contains(audience.Columns, column)
	})
	if err != nil {
		return Marks{}, g.told(rule, err)
	}
	if found == nil {
		return Marks{}, nil
	}
	return marksOf(table, found, audience.Columns), nil
}

func marksOf(table *row.Table, r row.Row, ruleColumns []string) (m Marks) {
	mark := func(source string, value any) string {
		return digest([]byte(source)) + ":" + digest(fmt.Append(nil, value))
	}
	if created := creationOf(table, r); created != (creation{}) {
		m.Created = mark(created.Column, created.Millis)
	}
	all := digestsOf(table, r)
	var values []string
	for _, column := range ruleColumns {
		values = append(values, all[column])
	}
	if values != nil {
		m.Audience = mark(strings.Join(ruleColumns, keySeparator), values)
	}
	return m
}
