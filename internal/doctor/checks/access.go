package checks

import (
	"context"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/node/verdict"
	"github.com/tidewire/tidewire/internal/server"
)

// access finds the declarations with which clients could widen their access or learn hidden data.
func (x *examination) access(context.Context) { x.found(verdict.OfDeclarations(x.cfg.Declared())...) }

// accessInDatabase finds those that only the tables and their foreign keys reveal.
func (x *examination) accessInDatabase(ctx context.Context) {
	all := x.cfg.Declared()
	found, err := verdict.OfDatabase(ctx, all, x.db, dburl.Schema(string(x.cfg.Database)))
	for _, f := range found {
		if f.Code == verdict.CodeUndated {
			x.undated = append(x.undated, f.Subject)
		}
	}
	x.found(found...)
	if err != nil {
		x.failDatabase(server.MarkOutage(x.db, err))
	}
}

// MayBeIntended reports whether a warning passes even `tidewire doctor --strict`.
func MayBeIntended(f finding.Finding) bool {
	return f.Code == accesslint.CodeProbe ||
		f.Code == accesslint.CodeUniqueInput || f.Code == accesslint.CodeAssumedSecret ||
		f.Code == accesslint.CodeQuotedParameter
}
