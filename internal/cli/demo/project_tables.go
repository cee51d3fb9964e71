package demo

import (
	_ "embed"
	"encoding/binary"
	"fmt"

	"github.com/tidewire/tidewire/storage/sqlite"
)

//go:embed project.sql
var projectSchema string

// maxProjects bounds the projects of visitors. A further one replaces the oldest.
const maxProjects = 100

// firstRows is the content of a new project. It takes the project's id and its note.
const firstRows = `
INSERT INTO members VALUES (%[1]d, 'ann-%[1]d', 'owner'), (%[1]d, 'bob-%[1]d', 'editor');
INSERT INTO tasks (project_id, title, lane) VALUES
  (%[1]d, 'Write the post', 'todo'), (%[1]d, 'Set the price', 'doing'),
  (%[1]d, 'Fix sign-in', 'doing'), (%[1]d, 'Pick a name', 'done');
INSERT INTO note_updates (project_id, data) VALUES (%[1]d, x'%[2]x')`

const firstNote = "We launch on Thursday at ten.\nKeep the price secret until then."

// createProjectTables creates the tables once. It fails if the file has a table with one of their
// names that is not the demo's, since the buttons would change that table.
func createProjectTables(tx *sqlite.Tx) error {
	found, err := tx.Query(`SELECT 1 FROM sqlite_schema WHERE name = 'demo_tasks_full'`)
	if err != nil || len(found) > 0 {
		return err
	}
	if _, err := tx.Exec(projectSchema); err != nil {
		return fmt.Errorf("create the tables in board.db: %w; choose another folder with --dir", err)
	}
	return nil
}

// findProject returns the id of a visitor's project, or zero.
func findProject(tx *sqlite.Tx, visitor string) (int64, error) {
	found, err := tx.Query(`SELECT id FROM projects WHERE visitor = ?`, visitor)
	if len(found) == 0 {
		return 0, err
	}
	return found[0][0].Int(), nil
}

// createProject gives a visitor a project with some content, and returns its id.
func createProject(tx *sqlite.Tx, visitor string) (int64, error) {
	created, err := tx.Query(`INSERT INTO projects (visitor) VALUES (?) RETURNING id`, visitor)
	if err != nil {
		return 0, err
	}
	id := created[0][0].Int()
	if _, err := tx.Exec(fmt.Sprintf(firstRows, id, yjsText(firstNote))); err != nil {
		return 0, err
	}
	_, err = tx.Exec(`DELETE FROM projects WHERE id <= ?`, id-maxProjects)
	return id, err
}

// yjsText returns the Yjs update in which client 1 inserts a text into the type named "text".
func yjsText(text string) []byte {
	update := binary.AppendUvarint([]byte("\x01\x01\x01\x00\x04\x01\x04text"), uint64(len(text)))
	return append(update, text+"\x00"...)
}
