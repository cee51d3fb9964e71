package checks

import (
	"context"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/accesslint"
	"github.com/tidewire/tidewire/cmd/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/finding"
)

// access finds the declarations with which clients could widen their access or learn hidden data.
func (x *examination) access(context.Context) {
	x.found(accesslint.Check(x.cfg)...)
	x.found(accesslint.Unruled(x.cfg)...)
	x.found(accesslint.Wider(x.cfg)...)
	x.found(accesslint.FilteredDenyLists(x.cfg)...)
	x.found(accesslint.Mistaken(x.cfg)...)
	x.found(accesslint.Racing(x.cfg)...)
	x.found(accesslint.Misspelled(x.cfg)...)
	x.found(accesslint.Advise(x.cfg)...)
}

// OpensAccess reports whether a finding fails `tidewire check --strict`.
func OpensAccess(f finding.Finding) bool {
	switch f.Code {
	case accesslint.CodeEscalation, accesslint.CodeReference, accesslint.CodeUnruled, accesslint.CodeForbidden, accesslint.CodeUnbounded,
		accesslint.CodeLeak, accesslint.CodeSecondEntity, accesslint.CodeWider, accesslint.CodeDenyList, server.CodeKeyUnknown:
		return true
	}
	return false
}

// MayBeIntended reports whether a warning passes even `tidewire doctor --strict`.
func MayBeIntended(f finding.Finding) bool {
	return f.Code == accesslint.CodeProbe || f.Code == accesslint.CodeReturning || f.Code == accesslint.CodeInclude ||
		f.Code == accesslint.CodeUniqueInput || f.Code == accesslint.CodeRace || f.Code == accesslint.CodeAssumedSecret
}
