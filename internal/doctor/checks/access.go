package checks

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/doctor/accesslint"
	"github.com/tidewire/tidewire/internal/server"
)

// access finds the declarations with which clients could widen their access or learn hidden data.
func (x *examination) access(context.Context) {
	x.found(accesslint.IgnoresActor(x.cfg)...)
	x.found(accesslint.Unfiltered(x.cfg)...)
	x.found(accesslint.Ungrouped(x.cfg)...)
	x.found(accesslint.Check(x.cfg)...)
	x.found(accesslint.Unruled(x.cfg)...)
	x.found(accesslint.Wider(x.cfg)...)
	x.found(accesslint.FilteredDenyLists(x.cfg)...)
	x.found(accesslint.Mistaken(x.cfg)...)
	x.found(accesslint.Disconnected(x.cfg)...)
	x.found(accesslint.OptionalEquals(x.cfg)...)
	x.found(accesslint.Misspelled(x.cfg)...)
	x.found(accesslint.QuotedParameters(x.cfg)...)
	x.found(accesslint.Advise(x.cfg)...)
}

// wrongTables compares each IN and EXISTS with the foreign keys.
func (x *examination) wrongTables(ctx context.Context) {
	readKeys := server.ForeignKeyReader(ctx, x.db)
	if readKeys == nil {
		return
	}
	var failure error
	keysOf := func(table row.Name) []sqlinfo.ForeignKey {
		keys, err := readKeys(table)
		if err != nil {
			failure = err
		}
		return keys
	}
	x.found(accesslint.WrongTables(x.cfg, accesslint.Schema{Table: x.tableFinder(ctx), ForeignKeys: keysOf})...)
	if failure != nil {
		x.failDatabase(failure)
	}
}

// tableFinder returns a [examination.tableNamed] that describes each table once.
func (x *examination) tableFinder(ctx context.Context) func(name string) *row.Table {
	tables := map[string]*row.Table{"": nil}
	return func(name string) *row.Table {
		if _, known := tables[name]; !known {
			tables[name] = x.tableNamed(ctx, name)
		}
		return tables[name]
	}
}

// tableNamed describes a table of a condition. It returns nil after an error, which the declaration
// with that condition reports.
func (x *examination) tableNamed(ctx context.Context, name string) *row.Table {
	if schema := dburl.Schema(string(x.cfg.Database)); schema != "" && !strings.Contains(name, ".") {
		name = schema + "." + name
	}
	for _, spelling := range slices.Compact([]string{name, strings.ToLower(name)}) {
		t, err := x.db.Table(ctx, row.ParseName(x.db.Engine(), spelling))
		if err == nil {
			return t
		}
		if err := server.MarkOutage(x.db, err); errors.Is(err, server.ErrUnreachable) {
			x.failDatabase(err)
		}
	}
	return nil
}

// MayBeIntended reports whether a warning passes even `tidewire doctor --strict`.
func MayBeIntended(f finding.Finding) bool {
	return f.Code == accesslint.CodeProbe ||
		f.Code == accesslint.CodeUniqueInput || f.Code == accesslint.CodeAssumedSecret ||
		f.Code == accesslint.CodeQuotedParameter
}
