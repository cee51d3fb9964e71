package accesslint_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

func TestEachSearchingFunctionLeaksAHiddenColumn(t *testing.T) {
	const leak, probe = accesslint.CodeLeak, accesslint.CodeProbe
	cases := map[string]struct{ where, want string }{
		"lower":                {"lower(secret) = $q", probe},
		"upper":                {"upper(secret) = $q", probe},
		"coalesce":             {"coalesce(secret, '') = $q", probe},
		"contains":             {"contains(secret, $q)", leak},
		"search":               {"search(secret, $q)", leak},
		"to_tsvector":          {"to_tsvector(secret) @@ plainto_tsquery($q)", leak},
		"websearch_to_tsquery": {"secret @@ websearch_to_tsquery('english', $q)", leak},
		"plainto_tsquery":      {"secret @@ plainto_tsquery($q)", leak},
		"phraseto_tsquery":     {"secret @@ phraseto_tsquery($q)", leak},
	}
	for _, f := range syntax.Functions {
		c, known := cases[f.Name]
		if !known {
			t.Errorf("no case says what %s reveals of a hidden column", f.Name)
			continue
		}
		cfg := commentsWith(t, "hide: [secret]", `queries: [{name: q, AUTH, entity: comment, where: "`+c.where+`"}]`)
		if got := codesOf(accesslint.Advise(cfg)); got != c.want {
			t.Errorf("%s: got %q, want %s", c.where, got, c.want)
		}
	}
}
