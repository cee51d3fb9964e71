package admin

import (
	"fmt"

	"github.com/tidewire/tidewire/internal/base/finding"
)

// tightPercent is the share of a budget from which it is reported. The shipped alert uses the same.
const tightPercent = 80

// memoryFindings reports a node that refuses new live queries for lack of memory, or soon will.
func (a *API) memoryFindings() []finding.Finding {
	if a.Queries == nil {
		return nil
	}
	stats := a.Queries.Stats()
	what, key, used, limit := "Live queries", "limits.live_bytes", stats.Bytes, stats.Limit
	if float64(stats.Related)/float64(stats.RelatedLimit) > float64(used)/float64(limit) {
		what, key, used, limit = "Includes, totals and inner rows", "limits.related_bytes", stats.Related, stats.RelatedLimit
	}
	if limit == 0 || used*100 < limit*tightPercent {
		return nil
	}
	use := fmt.Sprintf("%s take %d of the %d bytes that node %s allows", what, used, limit, a.node())
	f := finding.Finding{
		Code: "QUERY_MEMORY_LOW", Severity: finding.Warning, Subject: a.node(),
		Message: use + ". At the limit, it refuses new results.",
		Fix:     "Raise " + key + " and the node's memory, or add a node.",
	}
	// A node may stay at the limit without harm, if results without subscribers can make room.
	if used >= limit && stats.OverBudget > 0 {
		f.Severity = finding.Critical
		f.Message = fmt.Sprintf("%s. New results that it has refused: %d.", use, stats.OverBudget)
	}
	return []finding.Finding{f}
}
