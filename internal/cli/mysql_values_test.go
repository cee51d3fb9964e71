package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

const valuesSchema = `
CREATE TABLE things (id int PRIMARY KEY, status tinyint(1), flag bit(1), rank_of int, kind enum('a','b'),
	day date, deleted_at datetime NOT NULL, seen_at timestamp NOT NULL, class varchar(50), KEY (status))`

const valuesRows = `SET sql_mode = '';
INSERT INTO things VALUES
	(1, 0, 0, 0, 'a', '1998-05-31', 0, 0, 'App\\User'),
	(2, 1, 1, 2, 'z', '1998-06-00', '2020-01-01', '2020-01-01', 'AppUser'),
	(3, 2, 1, 2, 'b', '1998-06-01', 0, 0, NULL),
	(4, -1, NULL, 1, 'b', '0000-00-00', '2020-00-00', 0, NULL),
	(5, NULL, 0, NULL, 'a', '1998-00-00', 0, 0, NULL)`

var idOfRow = regexp.MustCompile(`"id":(\d+)`)

func listedIDs(rows string) string {
	var ids []string
	for _, match := range idOfRow.FindAllStringSubmatch(rows, -1) {
		ids = append(ids, match[1])
	}
	return strings.Join(ids, ",")
}

// Each list is open while its rows arrive, so memory decides them. A second server then reads them.
func TestMySQLValuesMeanWhatTheyDoToTheApplication(t *testing.T) {
	t.Parallel()
	db := newMySQLApp(t, valuesSchema)
	cases := []struct{ where, order string }{
		{where: "status = 1"},
		{where: "status = TRUE"},
		{where: "status <> 2"},
		{where: "status"},
		{where: "NOT status"},
		{where: "status IS NOT TRUE"},
		{where: "status > 0"},
		{where: "status IN (-1, 2)"},
		{where: "status NOT IN (1)"},
		{where: "status = rank_of"},
		{where: "rank_of IN (SELECT status FROM things)"},
		{where: "id IN (SELECT id FROM things WHERE status = 1)"},
		{where: "flag"},
		{where: "flag = 0"},
		{where: "flag = status"},
		{where: "deleted_at IS NULL"},
		{where: "deleted_at IS NOT NULL"},
		{where: "NOT (deleted_at IS NULL)"},
		{where: "seen_at IS NULL"},
		{where: "day IS NULL"},
		{where: "id NOT IN (SELECT id FROM things WHERE deleted_at IS NULL)"},
		{where: "day > '1998-05-31'"},
		{where: "day < '1998-06-01'"},
		{where: "day = '1998-06-00'"},
		{where: "kind = ''"},
		{where: "kind <> 'a'"},
		{where: `class = 'App\User'`},
		{order: "status, id"},
		{order: "day, id"},
		{order: "kind, id"},
		{order: "deleted_at, id"},
	}
	yaml := "database: " + db.url + "\nauth: {jwt: {secret: " + jwtSecret + `}}
entities: [{name: thing, from: things, visible: "TRUE", write: "TRUE", writable: [status, day]}]
mutations: [{name: set, entity: thing, update: {status: $status}, guard: public}]
queries:
  - {name: all, entity: thing, filter: [status], guard: public}
  - {name: pages, entity: thing, order: "day, id", page: {size: 1}, guard: public}
`
	for i := range cases {
		c := &cases[i]
		if c.where == "" {
			c.where = "status IS NOT NULL" // group_concat misplaces NULL.
		} else {
			c.order = "id"
		}
		const query = "  - {name: q%d, entity: thing, where: %q, order: %q, guard: public}\n"
		yaml += fmt.Sprintf(query, i, c.where, c.order)
	}
	s := serve(t, yaml, nil)
	var lists []*watcher
	for i := range cases {
		lists = append(lists, watch(t, s, fmt.Sprint("q", i), "1", nil))
		lists[i].wants()
	}
	db.exec(valuesRows)
	second := serve(t, yaml, nil)
	for i, c := range cases {
		where := strings.ReplaceAll(c.where, `\`, `\\`)
		want := db.value("SELECT coalesce(group_concat(id ORDER BY " + c.order + "), '') " +
			"FROM (SELECT * FROM things WHERE " + where + " LIMIT 9) AS found")
		out, err := queryOnce(t, second, fmt.Sprint("q", i), token(t, "1", nil))
		if err != nil || listedIDs(out) != want {
			t.Errorf("%v reads %s, %v; want %s", c, listedIDs(out), err, want)
			continue
		}
		testenv.Eventually(t, fmt.Sprint(c, " has ", want), func() bool { return listedIDs(lists[i].rows()) == want })
	}

	all := watch(t, s, "all", "1", nil)
	all.awaitText(`"day":"1998-06-00"`)
	wantInText(t, all.rows(), `"status":false`, `"status":true`, `"status":2`, `"status":-1`)
	mustMutate(t, s, "set", `{"id":1,"status":3}`)
	for input, want := range map[[2]string]string{
		{"all", `{"filter":{"status":3}}`}:                  "1",
		{"all", `{"filter":{"status":true}}`}:               "2",
		{"pages", `{"from":{"day":"1998-06-00","id":2}}`}:   "2,3",
		{"pages", `{"from":{"day":"1998-06-00","id":999}}`}: "3",
	} {
		bearer := env{"TIDEWIRE_TOKEN": token(t, "1", nil)}
		out, _, err := tw(t, bearer, "query", input[0], "--input", input[1], "--once", "--url", s.url)
		if err != nil || listedIDs(out) != want {
			t.Errorf("%s = %s, %v; want %s", input, out, err, want)
		}
	}
}

func TestMySQLValueThatCannotBeReadFailsItsOpenList(t *testing.T) {
	t.Parallel()
	db := newMySQLApp(t, "CREATE TABLE days (id int PRIMARY KEY, due date); INSERT INTO days VALUES (1, NULL)")
	const days = "\nqueries: [{name: days, from: days, guard: public}]\nauth: {jwt: {secret: " + jwtSecret + "}}"
	s := serve(t, "database: "+db.url+days, nil)
	list := watch(t, s, "days", "1", nil)
	list.awaitText(`"id":1`)
	db.exec("SET sql_mode = 'ALLOW_INVALID_DATES'; INSERT INTO days VALUES (2, '2023-02-31')")
	testenv.Eventually(t, "the list has failed", func() bool { return !list.q.Live() })
	wantInText(t, s.stderr.String(), "in the column due")
}

func TestMySQLRefusesEscapedBackslashes(t *testing.T) {
	t.Parallel()
	db := newMySQLApp(t, valuesSchema)
	for _, declaration := range []string{
		`queries: [{name: q, from: things, guard: public, where: class = 'App\\User'}]`,
		`queries: [{name: q, from: things, guard: public, where: class LIKE 'App\\User'}]`,
		`queries: [{name: q, from: things, guard: public, where: $actor.class IN ('App\\User')}]`,
		`mutations: [{name: m, guard: public, sql: [UPDATE things SET class = 'App\\User']}]`,
	} {
		yaml := "database: " + db.url + "\n" + declaration + "\n" + openConfig
		_, _, err := tw(t, nil, "serve", "-c", writeConfig(t, yaml))
		wantConfigError(t, err, `write 'App\User'`)
	}
}

func TestMySQLRefusesPagesInTheOrderOfASet(t *testing.T) {
	t.Parallel()
	db := newMySQLApp(t, "CREATE TABLE votes (id int PRIMARY KEY, tags set('z','a'), mood enum('z','a?'))")
	for _, column := range []string{"tags", "mood"} {
		const query = "\nentities: [{name: vote, from: votes}]\n" +
			"queries: [{name: q, entity: vote, order: %s, page: {size: 5}, guard: public}]\n"
		yaml := "database: " + db.url + fmt.Sprintf(query, column) + openConfig
		_, _, err := tw(t, nil, "serve", "-c", writeConfig(t, yaml))
		wantConfigError(t, err, "column "+column+" is a SET")
	}
}
