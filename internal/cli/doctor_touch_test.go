package cli

import (
	"strings"
	"testing"
)

func TestDoctorReportsATouchColumnWithoutAUnit(t *testing.T) {
	t.Parallel()
	for column, want := range map[string]bool{
		"integer": true, "integer DEFAULT (unixepoch())": false, "datetime": false,
	} {
		path, _ := sqliteFile(t, `CREATE TABLE pages (id integer PRIMARY KEY AUTOINCREMENT, at `+column+`);
			CREATE TABLE edits (id integer PRIMARY KEY, data blob NOT NULL,
				page_id integer NOT NULL REFERENCES pages ON DELETE CASCADE)`)
		out, _ := doctorSays(t, "database: sqlite:"+path+`
entities: [{name: page, from: pages, visible: "TRUE"}]
documents: [{pattern: "p.{id}", guard: public, updates: edits, row: {entity: page}, touch: at}]`)
		if strings.Contains(out, "DOCUMENT_TOUCH_WITHOUT_UNIT") != want {
			t.Errorf("for %s: %s", column, out)
		}
	}
}
