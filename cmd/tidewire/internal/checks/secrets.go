package checks

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/accesslint"
	"github.com/tidewire/tidewire/internal/finding"
)

// secretProbes finds the queries with which a client could guess a column that is withheld because
// it looks secret. Only the table says which columns those are.
func (x *examination) secretProbes(ctx context.Context) {
	explicit := x.cfg
	explicit.Entities = slices.Clone(explicit.Entities)
	for i, e := range explicit.Entities {
		table := x.tableNamed(ctx, e.From)
		if table == nil { // The entity has its own finding.
			continue
		}
		for _, c := range table.Columns {
			if c.Secret && !slices.Contains(e.Columns, c.Name) {
				explicit.Entities[i].Hide = append(slices.Clip(explicit.Entities[i].Hide), c.Name)
			}
		}
	}
	ofFile := accesslint.Advise(x.cfg)
	x.found(slices.DeleteFunc(accesslint.Advise(explicit), func(f finding.Finding) bool {
		return f.Code != accesslint.CodeLeak || slices.Contains(ofFile, f)
	})...)
}
