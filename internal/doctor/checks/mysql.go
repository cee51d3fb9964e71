package checks

import (
	"context"
	"fmt"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/storage/mysql"
)

// mysqlSetup reports the settings and the grants that the binary log needs.
func (x *examination) mysqlSetup(ctx context.Context) {
	x.foundInMySQL(x.mysql.Check(ctx))
}

func (x *examination) mysqlWriteGrants(ctx context.Context) {
	if x.cfg.WritesDatabase() {
		x.foundInMySQL(x.mysql.CheckWrites(ctx, x.declared.Rights(ctx, x.db)))
	}
}

func (x *examination) foundInMySQL(all []mysql.Finding) {
	for _, f := range all {
		converted := finding.Warn(string(f.Code), "database", fmt.Sprintf("%s: %s", f.Code, f.Cause), f.Fix)
		if f.Fatal {
			converted.Severity = finding.Critical
		}
		x.found(converted)
	}
}
