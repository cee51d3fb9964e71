package admin

import (
	"fmt"

	"github.com/tidewire/tidewire/internal/base/finding"
)

// tightPercent is the share of limits.related_bytes from which it is reported. The shipped alert
// uses the same.
const tightPercent = 80

// memoryFindings reports a node that refuses new live queries for lack of memory, or soon will.
func (a *API) memoryFindings() []finding.Finding {
	if a.Queries == nil {
		return nil
	}
	stats := a.Queries.Stats()
	if stats.RelatedLimit == 0 || stats.Related*100 < stats.RelatedLimit*tightPercent {
		return nil
	}
	use := fmt.Sprintf("Includes, totals and inner rows take %d of the %d bytes that node %s allows", stats.Related, stats.RelatedLimit, a.node())
	f := finding.Finding{
		Code: "QUERY_MEMORY_LOW", Severity: finding.Warning, Subject: a.node(),
		Message: use + ". At the limit, it refuses new results.",
		Fix:     "Raise limits.related_bytes and the node's memory, or add a node.",
	}
	// A node may stay at the limit without harm, if results without subscribers can make room.
	if stats.Related >= stats.RelatedLimit && stats.OverBudget > 0 {
		f.Severity = finding.Critical
		f.Message = fmt.Sprintf("%s. New results that it has refused: %d.", use, stats.OverBudget)
	}
	return []finding.Finding{f}
}
