package main

import (
	"fmt"
	"math/rand/v2"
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

// kanbanSchema has only the indexes that an ORM creates on PostgreSQL: those of primary keys and
// unique columns. A fifth of the cards are closed. Only the benchmark uses mark and event.
var kanbanSchema = fmt.Sprintf(`
CREATE TABLE workspace (
	id int PRIMARY KEY, slug text NOT NULL UNIQUE, name text, card_counter int NOT NULL DEFAULT 0);
CREATE TABLE person (id int PRIMARY KEY, name text, last_seen_at timestamptz);
CREATE TABLE member (
	workspace_id int REFERENCES workspace, person_id int REFERENCES person,
	PRIMARY KEY (workspace_id, person_id));
CREATE TABLE board (id int PRIMARY KEY, workspace_id int NOT NULL REFERENCES workspace, name text);
CREATE TABLE list (id int PRIMARY KEY, board_id int NOT NULL REFERENCES board, name text);
CREATE TABLE card (
	id int PRIMARY KEY, list_id int NOT NULL REFERENCES list, assignee_id int REFERENCES person,
	title text, description text, position int, closed boolean NOT NULL DEFAULT false);
CREATE TABLE checklist (id int PRIMARY KEY, card_id int NOT NULL REFERENCES card);
CREATE TABLE item (
	id int PRIMARY KEY, checklist_id int NOT NULL REFERENCES checklist, done boolean NOT NULL);
CREATE TABLE comment (id int PRIMARY KEY, card_id int NOT NULL REFERENCES card, body text);
CREATE TABLE mark (id int PRIMARY KEY);
CREATE TABLE event (id serial PRIMARY KEY, workspace_id int);
INSERT INTO workspace SELECT n, 'w' || n, 'Workspace' FROM generate_series(0, %[1]d - 1) n;
INSERT INTO person SELECT n, 'Person ' || n, now() FROM generate_series(0, %[1]d * %[2]d - 1) n;
INSERT INTO member SELECT id / %[2]d, id FROM person;
INSERT INTO board SELECT id, id, 'Board' FROM workspace;
INSERT INTO list SELECT n, n / %[3]d, 'List' FROM generate_series(0, %[1]d * %[3]d - 1) n;
INSERT INTO card SELECT n, n / %[4]d, n / %[5]d * %[2]d + n %% %[2]d, 'Card', repeat('Text ', 40), n,
	n %% 5 = 0 FROM generate_series(0, %[1]d * %[5]d - 1) n;
INSERT INTO checklist SELECT id, id FROM card;
INSERT INTO item SELECT id, id, false FROM checklist;
INSERT INTO comment SELECT id, id, 'Comment' FROM card`,
	kanbanTenants, peoplePerTenant, listsPerTenant, cardsPerList, cardsPerTenant)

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

// next returns a transaction of the mix in a tenant.
func (w *kanbanWriter) next(tenant int) []statement {
	w.lastID++
	id, text := w.lastID, fmt.Sprint("Text ", w.lastID)
	rowOf := func(perTenant int) int { return tenant*perTenant + w.random.IntN(perTenant) }
	card, person, list := rowOf(cardsPerTenant), rowOf(peoplePerTenant), rowOf(listsPerTenant)
	one := func(sql string, args ...any) []statement { return []statement{sqlOf(sql, args...)} }
	switch percent := w.random.IntN(100); {
	case percent < 22:
		return one("INSERT INTO comment VALUES ($1, $2, $3)", id, card, text)
	case percent < 39:
		return one("UPDATE person SET last_seen_at = now() WHERE id = $1", person)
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
			sqlOf("INSERT INTO person VALUES ($1, $2, now())", id, text),
			sqlOf("INSERT INTO member VALUES ($1, $2)", tenant, id),
		}
	}
}
