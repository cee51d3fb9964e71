package cli

import (
	"fmt"
	"strings"
	"testing"
)

func TestQueriesAndMutationsReadSQLAlike(t *testing.T) {
	const ddl = `CREATE TABLE items (id integer PRIMARY KEY, price$usd integer, a text, n integer);
		INSERT INTO items VALUES (1, 1, 'other', 0), (2, 2, 'it''s '' x', 0)`
	onBothDatabases(t, ddl, func(t *testing.T, config string, _ func(string)) {
		// Each condition selects the first row only.
		conditions := []string{`price$usd = 1`, `/* a /* b */ it's */ id = 1`, `a <> E'it''s \' x'`}
		if strings.Contains(config, "sqlite:") {
			conditions = []string{`price$usd = 1`, `/* it's /* b */ id = 1`, "[a] = 'other' AND `price$usd` = 1"}
		}
		queries := "\nqueries:\n  - {name: all, from: items, columns: [id, n], order: id, guard: public}\n"
		mutations := "mutations:\n"
		for i, condition := range conditions {
			queries += fmt.Sprintf("  - {name: q%d, sql: %q, key: id, guard: public}\n", i, "SELECT id FROM items WHERE "+condition)
			mutations += fmt.Sprintf("  - {name: m%d, sql: [%q], guard: public}\n", i, "UPDATE items SET n = n + $by WHERE "+condition)
		}
		s := serve(t, config+queries+mutations, nil)
		for i := range conditions {
			_, out := readQuery(t, s, fmt.Sprint("q", i), `{}`, `{"id":"ann"}`)
			wantParts(t, out, nil, `"rows":[{"id":1}]`)
			applyMutation(t, s, fmt.Sprint("m", i), fmt.Sprint(i), `{"by":1}`)
		}
		_, out := readQuery(t, s, "all", `{}`, `{"id":"ann"}`)
		wantParts(t, out, nil, `"rows":[{"id":1,"n":3},{"id":2,"n":0}]`)
	})
}
