package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

const documentTables = `CREATE TABLE pages (id INTEGER PRIMARY KEY AUTOINCREMENT);
	CREATE TABLE edits (id INTEGER PRIMARY KEY, page_id INTEGER REFERENCES pages, data BLOB)`

// documentConfig declares a document for each pattern, which more keys may follow.
func documentConfig(database string, patterns ...string) string {
	yaml := "database: " + database + "\nstreams: {objects: memory}\nbackend_keys: [{name: root, role: admin, key: " + reloadKey + "}]\n"
	yaml += "entities: [{name: page, from: pages, visible: 'TRUE'}]\ndocuments:\n"
	for _, pattern := range patterns {
		yaml += "  - {guard: authenticated, row: {entity: page}, updates: edits, pattern: " + pattern + "}\n"
	}
	return yaml
}

func TestSeveralNamesForOneDocumentAreRefused(t *testing.T) {
	t.Parallel()
	for want, patterns := range map[string][]string{
		"the table edits also stores":      {"'page.{id}'", "'comments.{id}'"},
		"{part} is not in the primary key": {"'page.{id}.{part}'"},
	} {
		path, _ := sqliteFile(t, documentTables)
		yaml := documentConfig("sqlite:"+path, patterns...)
		for _, command := range []string{"check", "doctor", "dev", "serve"} {
			if command == "check" && len(patterns) == 1 { // Only the database has the key.
				continue
			}
			out, _, err := tw(t, nil, command, "-c", writeConfig(t, "addr: 127.0.0.1:0\n"+yaml))
			if err == nil {
				t.Errorf("%s accepts %v", command, patterns)
			}
			wantInText(t, fmt.Sprint(out, err), want, "keeps all that is stored")
		}
		s := serve(t, strings.ReplaceAll(yaml, "{guard:", "{accept: DOCUMENT_SHARED, guard:"), nil)
		// The node reads the table's key only after it has begun to listen.
		testenv.Eventually(t, "the finding "+want, func() bool {
			_, findings := callAPI(t, "GET", s.url+"/v1/findings", reloadKey, "", "")
			return strings.Contains(findings, "DOCUMENT_SHARED") && strings.Contains(findings, want)
		})
	}
}

func TestCheckComparesColumnsWithPlaceholders(t *testing.T) {
	t.Parallel()
	mustRun(t, "check", "-c", writeConfig(t, documentConfig("${DATABASE_URL}", "'page.{id}.{part}', columns: {part: part}")))
	_, _, err := tw(t, nil, "check", "-c", writeConfig(t, documentConfig("${DATABASE_URL}", "'page.{id}', columns: {part: part}")))
	wantInText(t, fmt.Sprint(err), "not in the pattern")
}

func TestDoctorPrintsSQLForAMappedColumn(t *testing.T) {
	t.Parallel()
	path, sql := sqliteFile(t, documentTables)
	mapped := documentConfig("sqlite:"+path, "'page.{id}.{part}', columns: {part: part}")
	for yaml, fix := range map[string]string{
		mapped: `ALTER TABLE [^;]*;`,
		strings.Replace(mapped, "updates: edits", "updates: parts", 1): `(?s)CREATE TABLE.*END;`,
	} {
		config := writeConfig(t, yaml)
		out, _, _ := tw(t, nil, "doctor", "-c", config)
		wantInText(t, out, `("page_id", "part");`)
		sql(regexp.MustCompile(fix).FindString(out))
		wantInText(t, mustRun(t, "doctor", "-c", config), `ok    documents[0]`)
	}
}
