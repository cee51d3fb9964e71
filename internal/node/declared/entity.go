package declared

import (
	"fmt"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Entity declares an entity: see node.Entity.
type Entity struct {
	Name    string   `koanf:"name" yaml:"name"`
	From    string   `koanf:"from" yaml:"from"`
	Visible string   `koanf:"visible" yaml:"visible,omitempty"`
	Policy  string   `koanf:"policy" yaml:"policy,omitempty"`
	Columns []string `koanf:"columns" yaml:"columns,omitempty"`
	Hide    []string `koanf:"hide" yaml:"hide,omitempty"`

	Every time.Duration `koanf:"every" yaml:"every,omitempty"`

	Writable []string `koanf:"writable" yaml:"writable"`
	Write    string   `koanf:"write" yaml:"write,omitempty"`
	Insert   string   `koanf:"insert" yaml:"insert,omitempty"`
	Update   string   `koanf:"update" yaml:"update,omitempty"`
	Delete   string   `koanf:"delete" yaml:"delete,omitempty"`
	Strict   *bool    `koanf:"strict" yaml:"strict,omitempty"`

	UpdateCheck      string `koanf:"update_check" yaml:"update_check,omitempty"`
	RowSecurity      bool   `koanf:"row_security" yaml:"row_security,omitempty"`
	EvaluatePolicies bool   `koanf:"evaluate_policies" yaml:"evaluate_policies,omitempty"`
	ImportedPolicies string `koanf:"imported_policies" yaml:"imported_policies,omitempty"`
	Unfiltered       bool   `koanf:"unfiltered" yaml:"unfiltered,omitempty"`

	Accept []string `koanf:"accept" yaml:"accept,omitempty"`
}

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
