package sqldialect_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
)

func TestStatementsForUsersOfMySQLHaveBackticks(t *testing.T) {
	t.Parallel()
	for shared, want := range map[string]string{
		`CREATE INDEX "i" ON "public"."tasks" ("order" DESC);`: "CREATE INDEX `i` ON `tasks` (`order` DESC);",
		`SELECT "public", '"a"' FROM "b""c"`:                   "SELECT `public`, '\"a\"' FROM `b\"c`",
		"DROP TABLE \"a`b\"":                                   "DROP TABLE `a``b`",
	} {
		if got := sqldialect.Of(row.MySQL).ForUsers(shared); got != want {
			t.Errorf("ForUsers(%s) = %s, want %s", shared, got, want)
		}
		if got := sqldialect.Of(row.PostgreSQL).ForUsers(shared); got != shared {
			t.Errorf("on PostgreSQL, ForUsers(%s) = %s", shared, got)
		}
	}
}
