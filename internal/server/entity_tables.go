package server

import "github.com/tidewire/tidewire/internal/db/row"

// Table returns the table of an entity, or nil if the entity was refused.
func (d Declared) Table(entity string) *row.Table { return d.tables[entity] }
