package checks

import (
	"context"
	"fmt"

	"github.com/tidewire/tidewire/internal/base/finding"
)

const codeClientsCannotWrite = "CLIENTS_CANNOT_WRITE"

// clientWrites names the patterns whose clients may expect to write. It is a hint, because only the
// application knows whether they do.
func (x *examination) clientWrites(context.Context) {
	const fix = "add write: true if clients publish, change an object or stop a stream, " +
		"or write: false if only backends do"
	for _, w := range x.cfg.Writes() {
		if w.IsUnstated() {
			message := fmt.Sprintf("%s[%d] %q: clients may read but not write", w.List, w.Index, w.Pattern)
			x.found(finding.Warn(codeClientsCannotWrite, w.Pattern, message, fix).As(finding.Hint))
		}
	}
}
