package sqlite

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqlitelog"
)

// loggedCell matches what [triggerBuilder.log] writes for a column of the old row. SQLite keeps the
// name up to date when the column is renamed.
var loggedCell = regexp.MustCompile(`\(SELECT OLD\."((?:[^"]|"")*)"\)`)

// keepLayout stores in the newest entry, which is the cut that has ended a def, the columns that
// its triggers logged. Row guards can then find the deletions from before the migration.
func (c *conn) keepLayout(def int64, table string, former map[string]trigger) error {
	onDelete := former[fmt.Sprintf("%s%d_delete", prefix, def)]
	if onDelete.table != table { // The table was rebuilt, or its triggers were dropped.
		return nil
	}
	next, err := c.number(`SELECT max(def) FROM main._tidewire_tables`)
	if err != nil {
		return err
	}
	layout := sqlitelog.Layout{Def: def, Next: next}
	for _, cell := range loggedCell.FindAllStringSubmatch(onDelete.sql, -1) {
		layout.Columns = append(layout.Columns, strings.ReplaceAll(cell[1], `""`, `"`))
	}
	encoded, err := json.Marshal(layout)
	if err != nil {
		return err
	}
	return c.run(`UPDATE main._tidewire_changes SET v1 = ? WHERE id = (`+lastSQL+`)`, string(encoded))
}
