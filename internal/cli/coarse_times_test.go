package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

const postsYAML = `
entities: [{name: post, from: posts, visible: published <= $now, write: "TRUE"}]
mutations:
  - {name: publish, entity: post, insert: {id: $id, published: $now}, guard: public}
  - {name: add, entity: post, insert: {id: $id}, guard: public}
`

// publishLateInASecond writes when a column of whole seconds would round $now up.
func publishLateInASecond(t *testing.T, config string, mutations ...string) {
	b := &writeBed{t: t, node: serve(t, config+postsYAML, nil)}
	for id, name := range mutations {
		testenv.Eventually(t, "the second half of a second", func() bool { return time.Now().Nanosecond()/1e8 >= 5 })
		wantInText(t, b.write(1, name, fmt.Sprintf(`{"id":%d}`, id)), "200 ")
	}
}

func TestNowIsNotRoundedIntoTheFuture(t *testing.T) {
	t.Parallel()
	b := newWriteBed(t, "postgres", "CREATE TABLE posts (id int PRIMARY KEY, published timestamp(0))")
	b.sql("ALTER TABLE posts ALTER published SET DEFAULT now()")
	publishLateInASecond(t, b.config, "publish", "add", "publish")
}

func TestMySQLDoesNotRoundNowIntoTheFuture(t *testing.T) {
	t.Parallel()
	db := newMySQLApp(t, "CREATE TABLE posts (id int PRIMARY KEY, published datetime DEFAULT CURRENT_TIMESTAMP)")
	publishLateInASecond(t, openConfig+"mysql: {timestamps: Asia/Tokyo}\ndatabase: "+db.url, "publish", "add", "publish")
}

// nowRules all hold for a column that has $now. The last two also hold for an earlier time.
var nowRules = []string{
	"at >= $now",
	"at = $now",
	"at BETWEEN $now AND $now + interval '1 second'",
	"at > $now - interval '1 second' AND at < $now + interval '1 second'",
	"at <= $now",
	"NOT (at > $now)",
}

// checkRulesAcceptNow stores $now under each rule. Row 1 of each table has the time first.
func checkRulesAcceptNow(t *testing.T, b *writeBed, first string, columns ...string) {
	const entity = `- {name: e%d_%d, from: t%[1]d, visible: %[3]q, write: %[3]q}
- {name: moved%[1]d_%[2]d, from: t%[1]d, visible: "TRUE", write: "TRUE", update_check: %[3]q}
- {name: shown%[1]d_%[2]d, from: t%[1]d, visible: "TRUE", write: %[3]q}
`
	const mutation = `
- {name: add%d_%d, entity: e%[1]d_%[2]d, insert: {id: $id, at: $now}, guard: public}
- {name: renew%[1]d_%[2]d, entity: e%[1]d_%[2]d, update: {at: $now}, guard: public}
- {name: edit%[1]d_%[2]d, entity: shown%[1]d_%[2]d, update: {at: $now}, guard: public}
- {name: move%[1]d_%[2]d, entity: moved%[1]d_%[2]d, update: {at: $now}, guard: public}
`
	entities, mutations := "\nentities:\n", "mutations:\n"
	for c, column := range columns {
		b.sql(fmt.Sprintf("CREATE TABLE t%d (id integer PRIMARY KEY, at %s)", c, column))
		b.sql(fmt.Sprintf("INSERT INTO t%d VALUES (1, %s)", c, first))
		for r, rule := range nowRules {
			entities += fmt.Sprintf(entity, c, r, rule)
			mutations += fmt.Sprintf(mutation, c, r)
		}
	}
	b.node = serve(t, b.config+entities+mutations, nil)
	for c, column := range columns {
		for r, rule := range nowRules {
			for _, name := range []string{"add", "move"} {
				got := b.write(1, fmt.Sprintf("%s%d_%d", name, c, r), fmt.Sprintf(`{"id":%d}`, r+2))
				if !strings.HasPrefix(got, "200 ") {
					t.Errorf("%s under %s, in a %s: %s", name, rule, column, got)
				}
			}
		}
	}
}

// The first row of each table shows a format that the declaration may not.
func TestSQLiteRulesAcceptNowInEveryFormat(t *testing.T) {
	t.Parallel()
	for first, column := range map[string]string{"unixepoch()": "INTEGER", "date()": "TEXT"} {
		b := newWriteBed(t, "sqlite", "CREATE TABLE unused (id integer PRIMARY KEY)")
		checkRulesAcceptNow(t, b, first, column, "DATETIME", "DATE")
	}
}

func TestRulesAcceptNowAtEveryPrecision(t *testing.T) {
	t.Parallel()
	b := newWriteBed(t, "postgres", "CREATE TABLE unused (id integer PRIMARY KEY)")
	checkRulesAcceptNow(t, b, "NULL",
		"timestamp(0)", "timestamptz(0)", "timestamptz(2)", "timestamptz", "date", "integer")
	wantExpiredRowToStayExpired(t, b)
}

func TestMySQLRulesAcceptNowAtEveryPrecision(t *testing.T) {
	t.Parallel()
	db := newMySQLApp(t, "CREATE TABLE unused (id integer PRIMARY KEY)")
	config := openConfig + "mysql: {timestamps: America/New_York}\ndatabase: " + db.url
	b := &writeBed{t: t, sql: db.exec, config: config}
	checkRulesAcceptNow(t, b, "NULL",
		"datetime", "timestamp NULL", "datetime(2)", "datetime(6)", "date", "integer")
	wantExpiredRowToStayExpired(t, b)
}

// wantExpiredRowToStayExpired renews a row that has just been added under at >= $now. It has the
// very value that the write would store, but that time has passed.
func wantExpiredRowToStayExpired(t *testing.T, b *writeBed) {
	for _, column := range []string{"0", "4"} { // whole seconds, and dates
		wantInText(t, b.write(1, "renew"+column+"_0", `{"id":2}`), "410 ")
		wantInText(t, b.write(1, "edit"+column+"_0", `{"id":2}`), "403 ")
		wantInText(t, b.write(1, "renew"+column+"_4", `{"id":2}`), "200 ")
	}
}
