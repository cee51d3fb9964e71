package cli

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

const wideSchema = `CREATE TABLE users (id %s PRIMARY KEY);
	CREATE TABLE profiles (id bigint PRIMARY KEY REFERENCES users);
	CREATE TABLE tweets (id bigint PRIMARY KEY, author bigint NOT NULL REFERENCES profiles,
		parent bigint REFERENCES tweets, views bigint NOT NULL, stars integer NOT NULL)`

const wideDeclarations = `
entities:
  - {name: profile, from: profiles, visible: "TRUE"}
  - {name: tweet, from: tweets, visible: "TRUE", write: "TRUE", writable: [views, author]}
queries:
  - name: replies
    entity: tweet
    where: parent = $to AND author = $by
    filter: [views]
    guard: public
  - name: people
    entity: profile
    include:
      total: {count: tweet, by: {author: id}}
    guard: public
  - {name: totals, entity: tweet, group: author, values: {n: count(*), top: max(views)}, guard: public}
  - {name: report, sql: "SELECT author, views AS seen FROM tweets", guard: public}
  - {name: counted, sql: "SELECT count(*) AS tweets FROM tweets", guard: public}
mutations:
  - {name: edit, entity: tweet, update: {views: $count, author: $to}, guard: public}
  - {name: clear, entity: tweet, where: parent = $under, delete: true, guard: public}
`

func TestTypesAllowForIntegersThatArriveAsStrings(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, fmt.Sprintf(wideSchema, "integer"))
	postgres := newAppDB(t, testenv.Postgres(t), fmt.Sprintf(wideSchema, "bigserial"))
	for _, url := range []string{"sqlite:" + path, postgres.url} {
		out := mustRun(t, "types", "-c", writeConfig(t, "database: "+url+wideDeclarations))
		wantInText(t, strings.ReplaceAll(out, "\n  readonly ", "; "),
			"ProfileRecord {; id: number\n",
			"TweetRecord {; id: number | string; author: number; parent: number | string | null; "+
				"views: number | string; stars: number\n",
			"by: number; to: number | string; filter?: tw.Filter<{ views: number | string }>",
			"PeopleRow {; id: number; total: number\n",
			"TotalsRow {; author: number; n: number; top: number | string",
			"ReportRow {; author: number | null; seen: number | string | null\n",
			"{ id: number | string; to?: number; count?: number | string }",
			"{ under: number | string }")
		if url == postgres.url {
			wantInText(t, out, "readonly tweets: number | null")
		}
	}
}

// Stored results and queued writes have fingerprints in which every integer is a number.
func TestTheWidthOfAnIntegerChangesNoFingerprint(t *testing.T) {
	t.Parallel()
	fingerprints := func(schema string) []string {
		path, _ := sqliteFile(t, fmt.Sprintf(schema, "integer"))
		out := mustRun(t, "types", "-c", writeConfig(t, "database: sqlite:"+path+wideDeclarations))
		return regexp.MustCompile(`fingerprint: '\w+'`).FindAllString(out, -1)
	}
	got, want := fingerprints(wideSchema), fingerprints(strings.ReplaceAll(wideSchema, "bigint", "int"))
	if len(got) != 7 || !slices.Equal(got, want) {
		t.Errorf("the fingerprints are %v, want %v", got, want)
	}
}
