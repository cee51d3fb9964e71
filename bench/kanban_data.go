package main

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// The kanban board has a workspace for each tenant. Ids count from zero, so those of a tenant's
// rows follow from its number.
const (
	kanbanTenants   = 300
	peoplePerTenant = 20
	listsPerTenant  = 3
	cardsPerList    = 20
	cardsPerTenant  = listsPerTenant * cardsPerList
)

// kanbanSchema has the tables of some tenants, for the database that -database names, with
// only the indexes that an ORM creates there. A fifth of the cards are closed. Only the benchmark
// uses the table mark.
func kanbanSchema(tenants int) string {
	schema := fmt.Sprintf(`
CREATE TABLE workspace (
	id integer PRIMARY KEY, slug varchar(20) NOT NULL UNIQUE, name text,
	card_counter integer NOT NULL DEFAULT 0);
CREATE TABLE person (id integer PRIMARY KEY, name text, last_seen_at timestamptz);
CREATE TABLE member (
	workspace_id integer NOT NULL, person_id integer NOT NULL, PRIMARY KEY (workspace_id, person_id),
	FOREIGN KEY (workspace_id) REFERENCES workspace (id), FOREIGN KEY (person_id) REFERENCES person (id));
CREATE TABLE board (
	id integer PRIMARY KEY, workspace_id integer NOT NULL, name text,
	FOREIGN KEY (workspace_id) REFERENCES workspace (id));
CREATE TABLE list (
	id integer PRIMARY KEY, board_id integer NOT NULL, name text,
	FOREIGN KEY (board_id) REFERENCES board (id));
CREATE TABLE card (
	id integer PRIMARY KEY, list_id integer NOT NULL, assignee_id integer, title text, description text,
	position integer, closed boolean NOT NULL DEFAULT false,
	FOREIGN KEY (list_id) REFERENCES list (id), FOREIGN KEY (assignee_id) REFERENCES person (id));
CREATE TABLE checklist (
	id integer PRIMARY KEY, card_id integer NOT NULL, FOREIGN KEY (card_id) REFERENCES card (id));
CREATE TABLE item (
	id integer PRIMARY KEY, checklist_id integer NOT NULL, done boolean NOT NULL,
	FOREIGN KEY (checklist_id) REFERENCES checklist (id));
CREATE TABLE comment (
	id integer PRIMARY KEY, card_id integer NOT NULL, body text,
	FOREIGN KEY (card_id) REFERENCES card (id));
CREATE TABLE mark (id integer PRIMARY KEY);
CREATE TABLE numbers AS
	WITH RECURSIVE up (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM up WHERE n < %[1]d * %[5]d - 1)
	SELECT n FROM up;
INSERT INTO workspace SELECT n, 'w' || n, 'Workspace', 0 FROM numbers WHERE n < %[1]d;
INSERT INTO person SELECT n, 'Person ' || n, CURRENT_TIMESTAMP FROM numbers WHERE n < %[1]d * %[2]d;
INSERT INTO member SELECT id / %[2]d, id FROM person;
INSERT INTO board SELECT id, id, 'Board' FROM workspace;
INSERT INTO list SELECT n, n / %[3]d, 'List' FROM numbers WHERE n < %[1]d * %[3]d;
INSERT INTO card SELECT n, n / %[4]d, n / %[5]d * %[2]d + n %% %[2]d, 'Card', '%[6]s', n, n %% 5 = 0
	FROM numbers;
INSERT INTO checklist SELECT id, id FROM card;
INSERT INTO item SELECT id, id, false FROM checklist;
INSERT INTO comment SELECT id, id, 'Comment' FROM card;
DROP TABLE numbers`,
		tenants, peoplePerTenant, listsPerTenant, cardsPerList, cardsPerTenant, strings.Repeat("Text ", 40))
	if *databaseKind != "mysql" {
		return schema
	}
	const analyze = "; ANALYZE TABLE workspace, person, member, board, list, card, checklist, item, comment"
	return strings.NewReplacer(" / ", " DIV ", "timestamptz", "datetime").Replace(schema) + analyze
}

// indexedKanban adds an index on each foreign key, as Django and Rails do.
func indexedKanban() setup {
	s := setup{config: configOf("endpoints")}
	for n, key := range []string{
		"member (person_id)", "board (workspace_id)", "list (board_id)", "card (list_id)", "card (assignee_id)",
		"checklist (card_id)", "item (checklist_id)", "comment (card_id)",
	} {
		s.prepare = append(s.prepare, sqlOf(fmt.Sprintf("CREATE INDEX key_%d ON %s", n, key)))
	}
	return s
}

const (
	workspaceName = `SELECT name FROM workspace WHERE slug = $1`
	cardsOfSlug   = ` FROM workspace w JOIN board b ON b.workspace_id = w.id
		JOIN list l ON l.board_id = b.id JOIN card c ON c.list_id = l.id `
)

// kanbanReads are the screens of a tenant, whose slug is their parameter. The first is the board,
// on which an item is five joins from the workspace.
var kanbanReads = []string{
	`SELECT w.name, b.name AS board, l.name AS list, c.id, c.title, c.position, p.name AS assignee,
		i.done, (SELECT count(*) FROM comment m WHERE m.card_id = c.id) AS comments` + cardsOfSlug + `
		LEFT JOIN checklist k ON k.card_id = c.id LEFT JOIN item i ON i.checklist_id = k.id
		LEFT JOIN person p ON p.id = c.assignee_id
		WHERE w.slug = $1 AND c.closed = false ORDER BY c.position, c.id`,
	`SELECT c.*` + cardsOfSlug + `WHERE w.slug = $1 AND c.closed = false ORDER BY c.id`,
	`SELECT count(*)` + cardsOfSlug + `WHERE w.slug = $1 AND c.closed = false`,
	`SELECT p.name FROM workspace w JOIN member m ON m.workspace_id = w.id
		JOIN person p ON p.id = m.person_id WHERE w.slug = $1 ORDER BY p.id`,
	workspaceName,
}

// kanbanWriter makes the same writes for each binary.
type kanbanWriter struct {
	random *rand.Rand
	lastID int
}

func newKanbanWriter() *kanbanWriter {
	return &kanbanWriter{random: rand.New(rand.NewPCG(1, 1)), lastID: 1_000_000}
}

// lastText returns the text that the last transaction has written, if it has written one.
func (w *kanbanWriter) lastText() string { return fmt.Sprint("Text ", w.lastID) }

// next returns a transaction of the mix in a tenant.
func (w *kanbanWriter) next(tenant int) []statement {
	w.lastID++
	id, text := w.lastID, w.lastText()
	rowOf := func(perTenant int) int { return tenant*perTenant + w.random.IntN(perTenant) }
	card, person, list := rowOf(cardsPerTenant), rowOf(peoplePerTenant), rowOf(listsPerTenant)
	one := func(sql string, args ...any) []statement { return []statement{sqlOf(sql, args...)} }
	switch percent := w.random.IntN(100); {
	case percent < 22:
		return one("INSERT INTO comment VALUES ($1, $2, $3)", id, card, text)
	case percent < 39:
		return one("UPDATE person SET last_seen_at = CURRENT_TIMESTAMP WHERE id = $1", person)
	case percent < 53:
		return one("UPDATE card SET description = $2 WHERE id = $1", card, text)
	case percent < 63:
		return []statement{
			sqlOf("UPDATE workspace SET card_counter = card_counter + 1 WHERE id = $1", tenant),
			sqlOf("INSERT INTO card (id, list_id, title, position) VALUES ($1, $2, $3, $1)", id, list, text),
		}
	case percent < 73:
		return one("UPDATE card SET title = $2 WHERE id = $1", card, text)
	case percent < 82:
		return one("UPDATE item SET done = NOT done WHERE id = $1", card)
	case percent < 89:
		return one("UPDATE card SET position = $2 WHERE id = $1", card, id)
	case percent < 94:
		return one("UPDATE card SET assignee_id = $2 WHERE id = $1", card, person)
	case percent < 98:
		return one("UPDATE card SET closed = NOT closed WHERE id = $1", card)
	case percent < 99:
		return one("UPDATE person SET name = $2 WHERE id = $1", person, text)
	default:
		return []statement{
			sqlOf("INSERT INTO person VALUES ($1, $2, CURRENT_TIMESTAMP)", id, text),
			sqlOf("INSERT INTO member VALUES ($1, $2)", tenant, id),
		}
	}
}
