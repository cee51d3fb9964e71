package rlsplan

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
)

func TestReasonsNameTables(t *testing.T) {
	tr := &translation{names: map[row.Name]string{{Schema: "public", Table: "Docs"}: "_rls_docs", {Schema: "app", Table: "docs"}: "_rls_docs_2"}}
	for problem, want := range map[string]string{
		`query "_rls_docs": too large`:               "the policies of public.Docs: too large",
		`entity _rls_docs_2 at 12: nested too deep`:  "the policies of app.docs: nested too deep",
		`entity "_rls_docs" and entity _rls_docs_2`:  "the policies of public.Docs and the policies of app.docs",
		`policy "_rls_mine": WITH is not supported`:  `policy "_rls_mine": WITH is not supported`,
		`policy "see": ORDER BY is not supported at`: `policy "see": ORDER BY is not supported at`,
	} {
		if got := tr.readable(problem); got != want {
			t.Errorf("readable(%q) = %q, want %q", problem, got, want)
		}
	}
}
