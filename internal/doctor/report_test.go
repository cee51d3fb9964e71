package doctor

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tidewire/tidewire/internal/base/finding"
)

func TestReportHasEachCauseOnceAndTheWorstFirst(t *testing.T) {
	var out strings.Builder
	r := &report{out: &out}
	r.Found(finding.Warn("ROLE_CLAIM_REFUSED", "key", "key is not set", "set it").As(finding.Hint))
	r.Detail("a detail")
	r.Found(finding.Warn("QUERY_WITHOUT_INDEX", "a", `query "a": no index`, "add it").As(finding.Hint))
	for _, name := range strings.Split("aabcdefghijk", "") {
		r.Found(finding.Warn("QUERY_REREAD", name, `query "`+name+`" is re-read: order`, "rewrite it"))
	}
	r.Found(finding.Warn("TABLE_WITHOUT_RULE", "e", `entity "e": open`, "close it"))
	r.Found(finding.Warn("QUERY_REREAD", "z", `query "z" is re-read: cast`, "rewrite it"))
	r.Found(finding.Warn("CONFIG_INVALID", "database", `CONFIG_INVALID: queries[0] "x": wrong (line 3)`, "correct it").As(finding.Critical))
	r.Found(finding.Warn("CONFIG_INVALID", "database", `CONFIG_INVALID: queries[1] "y": wrong (line 4)`, "correct it").As(finding.Critical))
	r.Passed("origins")
	r.finish()
	const want = `ok    origins
FAIL  CONFIG_INVALID: queries[0] "x": wrong (line 3)
      also: queries[1] "y" (line 4)
      fix: correct it
      code: CONFIG_INVALID
warn  entity "e": open
      fix: close it
      code: TABLE_WITHOUT_RULE
warn  query "a" is re-read: order
      also: query "b", query "c", query "d", query "e", query "f", query "g", query "h", query "i", and 2 more
warn  query "z" is re-read: cast
      fix: rewrite it
      code: QUERY_REREAD
hint  key is not set
      fix: set it
      code: ROLE_CLAIM_REFUSED
      a detail
1 failure, 3 warnings, 1 hint. --verbose adds the plans and 1 more hint.
`
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("report (-want +got):\n%s", diff)
	}
}
