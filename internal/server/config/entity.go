package config

import (
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Shown returns the columns that the entity's queries may show. Nil means all but the secret ones.
func (e Entity) Shown(table *row.Table) ([]string, error) {
	if len(e.Hide) == 0 {
		return NoneIsNil(e.Columns), nil
	}
	if table == nil {
		return nil, nil
	}
	for _, name := range e.Hide {
		switch i := table.Column(name); {
		case i < 0:
			return nil, fmt.Errorf("hide: table %s has no column %q", table.Name, name)
		case slices.Contains(table.Key, i):
			return nil, fmt.Errorf("hide: column %q is of the primary key, which clients always get", name)
		}
	}
	columns := []string{}
	for _, c := range table.Columns {
		if !c.Secret && !slices.Contains(e.Hide, c.Name) {
			columns = append(columns, c.Name)
		}
	}
	return columns, nil
}

// CheckWrites finds columns that are not there in what says who may write.
func (e Entity) CheckWrites(table *row.Table) error {
	if table == nil {
		return nil
	}
	for _, name := range e.Writable {
		if table.Column(name) < 0 {
			return fmt.Errorf("writable: table %s has no column %q", table.Name, name)
		}
	}
	return nil
}

// NoneIsNil returns nil for an empty list, which is how --print-config writes a missing one.
func NoneIsNil(list []string) []string {
	if len(list) == 0 {
		return nil
	}
	return list
}
