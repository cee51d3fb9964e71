package rowsecurity_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/postgres"
)

func TestConnectQueryAppliesAndLeftoversDoNot(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, connect, left, want string
		sessions                  int
	}{
		{"one session", "SET search_path = shop", "SET work_mem = 7000", "shop 4MB none", 1},
		{"overridden", "SET search_path = shop; SET work_mem = 5120", "SET search_path = public; SET work_mem = 7000; SET ROLE viewer", "shop 5MB none", 5},
		{"role", "SET search_path = shop; SET ROLE @", "", "shop 4MB @", 5},
		{"only leftovers", "SELECT 1", "SET search_path = shop; SET work_mem = 7000", "public 4MB none", 5},
		{"dump", "SELECT 1", "SET search_path = ''; SET row_security = off", "public 4MB none", 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			d := newDatabase(t, `CREATE SCHEMA shop;
				CREATE TABLE notes (id int PRIMARY KEY, n int, settings text DEFAULT current_setting('work_mem') || ' ' || current_setting('role'));
				CREATE TABLE shop.notes (LIKE notes INCLUDING ALL)`)
			direct := must(url.Parse(d.url))
			named := strings.NewReplacer("@", direct.User.Username())
			pooler := testenv.PgBouncer(t, d.url, "transaction", "[databases]", fmt.Sprintf("%s = host=%s port=%s pool_size=%d connect_query='%s'",
				direct.Path[1:], direct.Hostname(), direct.Port(), c.sessions, named.Replace(c.connect)))
			application := connect(t, pooler)
			must(application.Exec(t.Context(), c.left).ReadAll())
			s := serve(t, postgres.Options{URL: pooler, ReplicationURL: d.url}, declarations{
				writes: map[string]tidewire.Write{"add": {SQL: []string{"INSERT INTO notes (id) VALUES ($id)"}}},
			})
			if c.sessions == 1 {
				must(application.Exec(t.Context(), "RESET ALL").ReadAll())
			}
			s.user(1).wantWrite("add", object{"id": 1}, ok)
			const written = "SELECT 'shop ' || settings FROM shop.notes UNION ALL SELECT 'public ' || settings FROM public.notes"
			if got, _, err := run(connect(t, d.url), written); got != named.Replace(c.want) {
				t.Errorf("the write had %q (%v), want %q", got, err, named.Replace(c.want))
			}
			if got, _, err := run(application, "SELECT current_schema"); c.sessions == 1 && got != "public" {
				t.Errorf("the session that was reset has the schema %q (%v)", got, err)
			}
			found := fmt.Sprint(s.db.Check(t.Context()))
			if strings.Contains(found, `search_path = "shop"`) != strings.HasPrefix(c.want, "shop") {
				t.Errorf("the findings are %s", found)
			}
		})
	}
}
