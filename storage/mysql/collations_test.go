package mysql_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
)

// No collation may join two short ASCII texts that the folding of its column tells apart.
func TestFoldingsAgreeWithTheServer(t *testing.T) {
	t.Parallel()
	application, db := newSchema(t, "CREATE TABLE characters (c varbinary(1))")
	characters := []string{"(x'')", "(x'09')", "(x'0a')", "(x'0d')"}
	for c := ' '; c <= '~'; c++ {
		characters = append(characters, fmt.Sprintf("(x'%02x')", c))
	}
	run(t, application.SQL, "INSERT INTO characters VALUES "+strings.Join(characters, ", "))
	want := map[string]row.Folding{
		"utf8mb4_unicode_ci": row.FoldsCase, "utf8mb4_unicode_520_ci": row.FoldsCase,
		"utf8mb4_general_ci": row.FoldsCase, "utf8mb3_general_ci": row.FoldsCase,
		"latin1_swedish_ci": row.FoldsCase, "latin1_general_cs": row.FoldsCase,
		"ascii_general_ci": row.FoldsCase, "utf8mb4_bin": row.FoldsPadding,
		"utf8mb4_roman_ci": row.FoldsAnything, "utf8mb4_swedish_ci": row.FoldsAnything,
	}
	if isMariaDB(t, application.SQL) {
		want["utf8mb4_uca1400_ai_ci"] = row.FoldsCase
		want["utf8mb4_uca1400_nopad_as_cs"] = row.FoldsCase
		want["utf8mb4_nopad_bin"] = row.FoldsNothing
	} else {
		want["utf8mb4_0900_ai_ci"] = row.FoldsCase
		want["utf8mb4_0900_as_cs"] = row.FoldsCase
		want["utf8mb4_0900_bin"] = row.FoldsNothing
	}
	for collation, folding := range want {
		const create = `CREATE TABLE %s (id int AUTO_INCREMENT PRIMARY KEY, t varchar(2) COLLATE %[1]s);
			INSERT INTO %[1]s (t) SELECT concat(a.c, b.c) FROM characters a, characters b`
		run(t, application.SQL, fmt.Sprintf(create, collation))
		table, err := db.Table(t.Context(), public(collation))
		must(t, err)
		if got := table.Columns[1].Type.Folding; got != folding {
			t.Errorf("%s has the folding %d, want %d", collation, got, folding)
		}
		key := []string{"t", "rtrim(t)", "lower(rtrim(t))", "''"}[folding]
		const joined = `SELECT count(*) FROM (SELECT 1 FROM %s GROUP BY t
			HAVING min(CAST(%s AS BINARY)) <> max(CAST(%[2]s AS BINARY))) AS joined`
		var groups int
		must(t, application.SQL.QueryRow(fmt.Sprintf(joined, collation, key)).Scan(&groups))
		if groups > 0 {
			t.Errorf("%s joins texts with different keys in %d groups", collation, groups)
		}
	}
}
