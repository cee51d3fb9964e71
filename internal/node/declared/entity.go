package declared

import (
	"fmt"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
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

// Definition returns the entity as the node takes it, but without its policy, and without the
// columns that follow from hide. Both depend on its table.
func (e Entity) Definition() live.Entity {
	return live.Entity{
		Name: e.Name, From: e.From, Visible: e.Visible, Columns: NoneIsNil(e.Columns), Hide: e.Hide, SkipDropped: len(e.Hide) > 0,
		Writable: NoneIsNil(e.Writable), Write: e.Write, Insert: e.Insert, Update: e.Update, Delete: e.Delete, UpdateCheck: e.UpdateCheck,
		Strict: e.Strict != nil && *e.Strict, NeverStrict: e.Strict != nil && !*e.Strict, Every: e.Every,
		RowSecurity: e.RowSecurity, EvaluatePolicies: e.EvaluatePolicies, ImportedPolicies: e.ImportedPolicies, Unfiltered: e.Unfiltered,
	}
}

// Shown returns the columns that the entity's queries may show. Nil means all but the secret ones.
func (e Entity) Shown(table *row.Table) ([]string, error) {
	if len(e.Hide) == 0 {
		return NoneIsNil(e.Columns), nil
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

// NoneIsNil returns nil for an empty list, which is how --print-config writes a missing one.
func NoneIsNil(list []string) []string {
	if len(list) == 0 {
		return nil
	}
	return list
}
