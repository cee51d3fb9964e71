package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// The sizes of the issue tracker. boardSchema has the same numbers.
const (
	projects         = 200
	issuesPerProject = 1000
	people           = 12_000
	assignees        = 30 // of each project
	labels           = 20
	searchTerms      = 500
	boardLimit       = 50
)

// boardSchema creates an issue tracker of {n} projects, in SQL that PostgreSQL and SQLite accept.
//
// Issue i and person i belong to project i % {n}. Each person is a member of two more projects, and
// the first 30 people of a project are its assignees and creators. Each issue has two consecutive
// labels, and the newest 100 of each project have three comments.
//
// PostgreSQL loads much faster if the foreign keys come last, and SQLite cannot add them later. So
// they are in foreignKeys, and a comment marks where each table's go for SQLite.
const boardSchema = `
CREATE TABLE project (id integer PRIMARY KEY, name text NOT NULL);
CREATE TABLE person (id integer PRIMARY KEY, name text NOT NULL);
CREATE TABLE label (id integer PRIMARY KEY, name text NOT NULL);
CREATE TABLE member (person_id integer NOT NULL, project_id integer NOT NULL, PRIMARY KEY (person_id, project_id) /*member*/);
CREATE TABLE issue (id integer PRIMARY KEY, project_id integer NOT NULL, title text NOT NULL, body text NOT NULL, state text NOT NULL,
	points integer NOT NULL, assignee_id integer, creator_id integer NOT NULL, stamp bigint NOT NULL /*issue*/);
CREATE TABLE issue_label (issue_id integer NOT NULL, label_id integer NOT NULL, PRIMARY KEY (issue_id, label_id) /*issue_label*/);
CREATE TABLE comment (id integer PRIMARY KEY, issue_id integer NOT NULL, body text NOT NULL /*comment*/);

CREATE TEMPORARY TABLE numbers AS WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i + 1 < 1000 * {n}) SELECT i FROM n;
INSERT INTO project SELECT i, 'Project ' || i FROM numbers WHERE i < {n};
INSERT INTO person SELECT i, 'Person ' || i FROM numbers WHERE i < 60 * {n};
INSERT INTO label SELECT i, 'Label ' || i FROM numbers WHERE i < 20;
INSERT INTO member SELECT id, (id + i * (1 + id / {n})) % {n} FROM person, (SELECT i FROM numbers WHERE i < 3) k;
INSERT INTO issue SELECT i, i % {n}, 'Fix topic' || ((i / {n} * 7 + i % {n}) % 500), '` + issueBody + `', 'open',
	1 + i / {n} % 8, i % {n} + {n} * (i / {n} % 30), i % {n} + {n} * (i / {n} * 7 % 30), 0 FROM numbers;
INSERT INTO issue_label SELECT i, (i / {n} + k) % 20 FROM numbers, (SELECT 0 AS k UNION ALL SELECT 1) two ORDER BY 1, 2;
INSERT INTO comment SELECT i, 900 * {n} + i / 3, 'A comment of a few words' FROM numbers WHERE i < 300 * {n};
DROP TABLE numbers;

CREATE INDEX member_project ON member (project_id, person_id);
CREATE INDEX issue_project ON issue (project_id, id);
CREATE INDEX comment_issue ON comment (issue_id)`

// issueBody has 96 bytes.
const issueBody = "Steps to reproduce: open the board, drag a card to another column, reload. The card is back now."

var withForeignKeys = flag.Bool("foreignkeys", true, "whether the issue tracker on PostgreSQL has its foreign keys")

// foreignKeys has the references of each table.
var foreignKeys = map[string][]string{
	"member":      {"(person_id) REFERENCES person (id)", "(project_id) REFERENCES project (id)"},
	"issue":       {"(project_id) REFERENCES project (id)", "(assignee_id) REFERENCES person (id)", "(creator_id) REFERENCES person (id)"},
	"issue_label": {"(issue_id) REFERENCES issue (id)", "(label_id) REFERENCES label (id)"},
	"comment":     {"(issue_id) REFERENCES issue (id)"},
}

func boardSchemaOf(projects int) string {
	return strings.ReplaceAll(boardSchema, "{n}", strconv.Itoa(projects))
}

func postgresBoardSchema(projects int) string {
	schema := boardSchemaOf(projects)
	if !*withForeignKeys {
		return schema
	}
	for table, keys := range foreignKeys {
		schema += "; ALTER TABLE " + table + " ADD FOREIGN KEY " + strings.Join(keys, ", ADD FOREIGN KEY ")
	}
	return schema
}

func sqliteBoardSchema() string {
	schema := boardSchemaOf(projects)
	for table, keys := range foreignKeys {
		schema = strings.Replace(schema, "/*"+table+"*/", ", FOREIGN KEY "+strings.Join(keys, ", FOREIGN KEY "), 1)
	}
	return schema
}

// mysqlBoardSchema needs a session with PIPES_AS_CONCAT.
func mysqlBoardSchema() string {
	forMySQL := strings.NewReplacer(" / ", " DIV ", "state text", "state varchar(32)")
	const analyze = "; ANALYZE TABLE project, person, label, member, issue, issue_label, comment"
	return forMySQL.Replace(sqliteBoardSchema()) + analyze
}

// tableRows has rows of the issue tracker by table: what the database has, or a client of Zero.
type tableRows map[string][]record

// commentCounts is the table that a client of Zero has in place of the comments.
const commentCounts = "comment_count"

// board computes the query "board" of config/board.yaml from rows that include all that it shows.
func (t tableRows) board(project int) []record {
	var issues []record
	for _, issue := range t["issue"] {
		if issue["project_id"] == float64(project) {
			issues = append(issues, maps.Clone(issue))
		}
	}
	slices.SortFunc(issues, by("id"))
	slices.Reverse(issues)
	return t.withIncludes(issues[:min(len(issues), boardLimit)])
}

// withIncludes adds the includes of the query "board" to some issues.
func (t tableRows) withIncludes(issues []record) []record {
	for _, issue := range issues {
		issue["assignee"] = t.find("person", issue["assignee_id"])
		issue["creator"] = t.find("person", issue["creator_id"])
		issue["comments"] = float64(len(t.where("comment", "issue_id", issue["id"])))
		for _, count := range t.where(commentCounts, "issue_id", issue["id"]) {
			issue["comments"] = count["_0_value"]
		}
		links := t.where("issue_label", "issue_id", issue["id"])
		slices.SortFunc(links, by("label_id"))
		labels := []any{}
		for _, link := range links {
			labels = append(labels, t.find("label", link["label_id"]))
		}
		issue["labels"] = labels
	}
	return issues
}

// by orders rows by a numeric column.
func by(column string) func(a, b record) int {
	return func(a, b record) int { return cmp.Compare(a[column].(float64), b[column].(float64)) }
}

func (t tableRows) where(table, column string, value any) (rows []record) {
	for _, r := range t[table] {
		if r[column] == value {
			rows = append(rows, r)
		}
	}
	return rows
}

func (t tableRows) find(table string, id any) any {
	rows := t.where(table, "id", id)
	if len(rows) == 0 {
		return nil
	}
	return rows[0]
}

// boardsOf returns a function that reads a subscription's board from the database, with plain
// statements that share no code with a server. It reads each board once.
func boardsOf(ctx context.Context, db store) func(subscription) ([]record, error) {
	boards := map[string][]record{}
	return func(s subscription) ([]record, error) {
		order := cmp.Or(s.order, "id DESC")
		shown := fmt.Sprintf("WITH shown AS (SELECT * FROM issue WHERE project_id = %d AND %s ORDER BY %s LIMIT %d) ", s.project, cmp.Or(s.where, "TRUE"), order, boardLimit)
		if board, ok := boards[shown]; ok {
			return board, nil
		}
		rows := tableRows{}
		for table, sql := range map[string]string{
			"issue":       "SELECT * FROM shown ORDER BY " + order,
			"person":      "SELECT * FROM person WHERE id IN (SELECT assignee_id FROM shown UNION SELECT creator_id FROM shown)",
			"label":       "SELECT * FROM label",
			"issue_label": "SELECT * FROM issue_label WHERE issue_id IN (SELECT id FROM shown)",
			"comment":     "SELECT * FROM comment WHERE issue_id IN (SELECT id FROM shown)",
		} {
			found, err := db.query(ctx, shown+sql)
			if err != nil {
				return nil, err
			}
			rows[table] = found
		}
		boards[shown] = rows.withIncludes(rows["issue"])
		return boards[shown], nil
	}
}
