//go:build unix

package cli

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

const verdictSchema = `CREATE TABLE workspaces (id integer PRIMARY KEY);
	CREATE TABLE members (id integer PRIMARY KEY, workspace_id integer REFERENCES workspaces, user_id text);
	CREATE TABLE boards (id integer PRIMARY KEY, workspace_id integer REFERENCES workspaces, parent_id integer, owner text, shared boolean, pinned boolean, api_key text);
	CREATE TABLE notes (id integer PRIMARY KEY, parent_id integer);
	CREATE TABLE users (id integer PRIMARY KEY, email text);
	CREATE TABLE teams (id integer PRIMARY KEY);
	CREATE TABLE seats (id integer PRIMARY KEY, team_id integer REFERENCES teams, user_id integer REFERENCES users);
	CREATE TABLE tasks (id integer PRIMARY KEY, team_id integer REFERENCES teams, author integer REFERENCES users,
		parent_id integer REFERENCES tasks, dir_id integer REFERENCES boards, done boolean);
	CREATE TABLE blocks (author integer, user_id integer, PRIMARY KEY (author, user_id));
	CREATE TABLE bans (user_id integer, board_id integer, PRIMARY KEY (user_id, board_id));
	CREATE TABLE team_users (id integer PRIMARY KEY, team_id integer REFERENCES teams, user_id integer REFERENCES users);
	CREATE TABLE staff_users (id integer PRIMARY KEY, team_id integer REFERENCES teams, user_id integer REFERENCES users);
	CREATE TABLE shifts (id integer PRIMARY KEY, author integer REFERENCES users,
		worker integer REFERENCES team_users, team_user_id integer, helper integer REFERENCES staff_users);
	CREATE VIEW all_notes AS SELECT id FROM notes`

// slipSchema adds the table of a document's edits, whose types depend on the engine.
func slipSchema(engine string) string {
	key, data := "serial", "bytea"
	if engine == "sqlite" {
		key, data = "integer", "blob"
	}
	const edits = "; CREATE TABLE edits (id %s PRIMARY KEY, board_id integer NOT NULL REFERENCES boards ON DELETE CASCADE, data %s NOT NULL)"
	return verdictSchema + fmt.Sprintf(edits, key, data)
}

// slip is a configuration that must not serve.
type slip struct {
	name string
	// board has the keys of that entity, which is on line 3 of the declarations. more starts on
	// line 5.
	board, more string
	line        int
	says        []string
	inDatabase  bool // The file alone does not reveal it.
	// onlyInFiles means that a Go program cannot say it, or that the compiler rejects it there in
	// other words.
	onlyInFiles bool
}

func (m slip) declarations() string {
	if !strings.Contains(m.more, "queries:") {
		m.more += "\nqueries: [{name: boards, entity: board, guard: authenticated}]"
	}
	return `entities:
  - {name: workspace, from: workspaces, visible: id IN (SELECT workspace_id FROM members WHERE user_id = $actor.id)}
  - {name: board, from: boards, ` + m.board + "}\n\n" + m.more + "\n"
}

const (
	ownBoards    = "visible: owner = $actor.id"
	sharedBoards = "visible: shared OR owner = $actor.id"
	notBlocked   = "visible: shared AND id NOT IN (SELECT author FROM blocks WHERE user_id = $actor.id)"
	deleteBoard  = "mutations: [{name: m, entity: board, delete: true, guard: "
	isVerified   = "actor.claims.email_verified == true"
	ofBoard      = "guard: authenticated, updates: edits, row: {entity: board, never_reused: true}"
	noWriteRule  = "it has no write rule"
)

// also continues [slip.board] with another entity, on the next line.
func also(entity string) string { return "}\n  - {name: " + entity }

var (
	seats    = also("seat, from: seats, visible: team_id IN (SELECT team_id FROM seats WHERE user_id = $actor.id)")
	ownTasks = also("task, from: tasks, visible: author = $actor.id, writable: [parent_id, dir_id]")
	shifts   = also("teamUser, from: team_users, visible: user_id = $actor.id") +
		also("staff, from: staff_users, visible: user_id = $actor.id") +
		also("shift, from: shifts, visible: author = $actor.id, writable: [worker, team_user_id, helper]")
)

var slips = []slip{
	{name: "entity without a rule", line: 3, says: []string{"every row of boards", `visible: "TRUE"`}},
	{
		name: "include without a rule", line: 3, says: []string{`the include "b" of query "q"`},
		more: "queries: [{name: q, entity: workspace, guard: authenticated, include: {b: {many: board, by: workspace_id}}}]",
	},
	{
		name: "table without an entity", board: ownBoards, line: 5, says: []string{"every row of notes"},
		more: "queries: [{name: q, from: notes, guard: authenticated}]",
	},
	{
		name: "join of a table without an entity", board: ownBoards, line: 5, says: []string{"notes", "unfiltered: true"}, inDatabase: true,
		more: "queries: [{name: q, guard: authenticated, sql: SELECT n.id FROM boards b JOIN all_notes n ON n.id = b.parent_id}]",
	},
	{
		name: "row guard without a rule", line: 3, says: []string{`the row guard of "b.{id}"`},
		more: "queries: []\nobjects: [{pattern: 'b.{id}', guard: authenticated, row: {entity: board, never_reused: true}}]",
	},
	{
		name: "delete of a shared row", board: "visible: shared OR owner = $actor.id", line: 3, says: []string{"delete the rows of others", `write: "TRUE"`},
		more: "mutations: [{name: m, entity: board, delete: true, guard: authenticated}]",
	},
	{
		name: "guard that only asks for a sign-in", board: `visible: "TRUE", writable: [pinned]`, line: 3, says: []string{"change the rows of others"},
		more: `mutations: [{name: m, entity: board, update: {pinned: $pinned}, guard: 'actor.id != ""'}]`,
	},
	{name: "parentheses", board: "visible: owner = $actor.id AND shared OR pinned", line: 3, says: []string{"accept: RULE_WITHOUT_PARENTHESES"}},
	{name: "own id", board: "visible: id IN VISIBLE workspace", line: 3, says: []string{"write workspace_id", "RULE_WRONG_TABLE"}, inDatabase: true},
	{
		name: "tables without a join", line: 3, says: []string{"connects workspaces and members", "RULE_WITHOUT_JOIN"},
		board: `visible: "workspace_id IN (SELECT w.id FROM workspaces w, members m WHERE m.user_id = $actor.id)"`,
	},
	{name: "whole table", board: "visible: workspace_id IN (SELECT workspace_id FROM members)", line: 3, says: []string{"all rows of members", "SUBQUERY_UNFILTERED"}},
	{
		name: "optional input", board: ownBoards, line: 5, says: []string{"parent_id IS NOT DISTINCT FROM $p", "$p IS NULL OR", "CONDITION_SUSPECT"},
		more: "queries: [{name: q, entity: board, where: parent_id = $p, input: [{name: p, optional: true}], guard: authenticated}]",
	},
	{
		name: "ambiguous include", board: ownBoards + `}` + "\n" + `  - {name: note, from: notes, visible: "TRUE"`, line: 6, says: []string{"declare the foreign key"}, inDatabase: true, onlyInFiles: true,
		more: "queries: [{name: q, entity: board, guard: authenticated, include: {n: {one: note, by: parent_id}}}]",
	},
	{
		name: "writable membership", line: 6, says: []string{"clients can set any workspace_id", "ACCESS_ESCALATION"},
		board: ownBoards + "}\n  - {name: member, from: members, visible: user_id = $actor.id, writable: [workspace_id]",
		more:  "mutations: [{name: m, entity: member, insert: {user_id: $actor.id, workspace_id: $w}, guard: authenticated}]",
	},
	{
		name: "unchecked reference", board: ownBoards + ", writable: [workspace_id]", line: 5, says: []string{"REFERENCE_UNCHECKED"},
		more: "mutations: [{name: m, entity: board, update: {workspace_id: $w}, guard: authenticated}]",
	},
	{
		name: "sql without require", board: ownBoards, line: 5, says: []string{"require:", "unfiltered: true"},
		more: "mutations: [{name: m, sql: DELETE FROM boards WHERE id = $id, guard: authenticated}]",
	},
	{
		name: "require of another input", board: ownBoards, line: 5, says: []string{"MUTATION_WITHOUT_RULE"},
		more: "mutations: [{name: m, sql: DELETE FROM boards WHERE id = $id, require: $b IN WRITABLE board, guard: authenticated}]",
	},
	{
		name: "probe of a hidden column", board: ownBoards + ", hide: [parent_id]", line: 5, says: []string{"HIDDEN_DATA_LEAK"}, onlyInFiles: true,
		more: "queries: [{name: q, entity: board, where: parent_id > $n, guard: authenticated}]",
	},
	{
		name: "probe of a secret column", board: ownBoards, line: 5, says: []string{"clients could guess boards.api_key"}, inDatabase: true,
		more: "queries: [{name: q, entity: board, where: api_key LIKE $p, guard: authenticated}]",
	},
	{
		name: "filtered deny list", board: ownBoards, line: 5, says: []string{"DENY_LIST_FILTERED"},
		more: "sets: [{name: bans, sql: SELECT workspace_id FROM boards}]\n" +
			"queries: [{name: q, entity: workspace, visible: id NOT IN SET bans, guard: authenticated}]",
	},
	{name: "unknown entity", board: "visible: workspace_id IN VISIBLE team", line: 3, says: []string{`there is no entity "team"`}, onlyInFiles: true},
	{name: "unknown parameter", board: "visible: owner = $user.id", line: 3, says: []string{"$user.id", "$actor.id"}, onlyInFiles: true},
	{name: "missing rule cannot be accepted", board: "accept: RULE_MISSING", line: 3, says: []string{"every row of boards"}},
	{
		name: "delete by a colleague", board: "visible: workspace_id = $actor.org AND (shared OR owner = $actor.id)", line: 3, says: []string{noWriteRule},
		more: deleteBoard + "authenticated}]",
	},
	{
		name: "profile of a teammate", line: 5, says: []string{noWriteRule},
		board: ownBoards + seats + also(`user, from: users, visible: id IN (SELECT user_id FROM VISIBLE seat), writable: [email]`),
		more:  "mutations: [{name: saveProfile, entity: user, update: {email: $email}, guard: authenticated}]",
	},
	{
		name: "membership of a teammate", line: 4, says: []string{noWriteRule},
		board: ownBoards + also("member, from: members, visible: workspace_id IN VISIBLE workspace"),
		more:  "mutations: [{name: leave, entity: member, delete: true, guard: authenticated}]",
	},
	{name: "guard in place of a write rule", board: sharedBoards, line: 3, says: []string{noWriteRule}, more: deleteBoard + isVerified + "}]"},
	{
		name: "require in place of a write rule", board: sharedBoards, line: 3, says: []string{noWriteRule},
		more: deleteBoard + "authenticated, require: $actor.plan = 'pro'}]",
	},
	{
		name: "team as the user", board: ownBoards + also("task, from: tasks, visible: team_id = $actor.id"), line: 4, inDatabase: true,
		says: []string{"RULE_WRONG_TABLE", "tasks.team_id", "such as author"},
	},
	{
		name: "task as the user", board: ownBoards + also("task, from: tasks, visible: id = $actor.id"), line: 4, inDatabase: true,
		says: []string{"RULE_WRONG_TABLE", "such as author"},
	},
	{
		name: "membership as the user", line: 4, inDatabase: true, says: []string{"RULE_WRONG_TABLE", "such as user_id"},
		board: ownBoards + also("task, from: tasks, visible: team_id IN (SELECT team_id FROM seats WHERE id = $actor.id)"),
	},
	{
		name: "membership behind a guard without a role", line: 6, says: []string{"ACCESS_ESCALATION"},
		board:       ownBoards + also("member, from: members, visible: user_id = $actor.id, writable: [workspace_id]"),
		more:        "mutations: [{name: m, entity: member, insert: {user_id: $actor.id, workspace_id: $w}, guard: " + isVerified + "}]",
		onlyInFiles: true,
	},
	{
		name: "reference to the same table", board: ownBoards + ownTasks, line: 6, inDatabase: true,
		says: []string{"REFERENCE_UNCHECKED", `"parent_id" IN VISIBLE task`},
		more: "mutations: [{name: m, entity: task, update: {parent_id: $p}, guard: authenticated}]",
	},
	{
		name: "reference of another name", board: ownBoards + ownTasks, line: 6, inDatabase: true,
		says: []string{"REFERENCE_UNCHECKED", `"dir_id" IN VISIBLE board`},
		more: "mutations: [{name: m, entity: task, update: {dir_id: $d}, guard: authenticated}]",
	},
	{
		name: "lifting a block against oneself", line: 6, says: []string{"ACCESS_ESCALATION", "delete from blocks"},
		board: notBlocked + also("block, from: blocks, visible: user_id = $actor.id"),
		more:  "mutations: [{name: unblock, entity: block, delete: true, guard: authenticated}]",
	},
	{
		name: "lifting a block against oneself beside one's own", line: 6, says: []string{"ACCESS_ESCALATION", "delete from blocks"},
		board: notBlocked + also("block, from: blocks, visible: user_id = $actor.id, insert: author = $actor.id, writable: [user_id]"),
		more:  blockAndUnblock,
	},
	{
		name: "lifting a block that an administrator has made", line: 6,
		says: []string{"ACCESS_ESCALATION", "delete from blocks"},
		board: notBlocked + also("block, from: blocks, visible: user_id = $actor.id, writable: [author, user_id], "+
			"insert: user_id = $actor.id OR $actor.role = 'admin'"),
		more: "mutations: [" + muteAndUnmute + ", {name: ban, entity: block, " +
			`insert: {author: $a, user_id: $u}, guard: actor.claims.role == "admin"}]`,
	},
	{
		name: "lifting a block that another has made", line: 6,
		says:  []string{"ACCESS_ESCALATION", "delete from blocks"},
		board: notBlocked + also("block, from: blocks, visible: user_id = $actor.id"),
		more:  "mutations: [" + strings.Replace(muteAndUnmute, "$a,", "$actor.id,", 1) + "]",
	},
	{
		name: "lifting a ban beside a pause of one's own", line: 6,
		says: []string{"ACCESS_ESCALATION", "delete from bans"},
		board: "visible: shared AND id NOT IN (SELECT board_id FROM bans WHERE user_id = $actor.id)" +
			also("ban, from: bans, visible: user_id = $actor.id"),
		more: "mutations: [{name: pause, entity: ban, insert: {user_id: $actor.id, board_id: 1}, " +
			"guard: authenticated}, {name: resume, entity: ban, delete: true, guard: authenticated}]",
	},
	{
		name: "reference to a membership", board: ownBoards + shifts, line: 8, inDatabase: true,
		says: []string{"REFERENCE_UNCHECKED", `"worker" IN VISIBLE teamUser`},
		more: "mutations: [{name: m, entity: shift, update: {worker: $w}, guard: authenticated}]",
	},
	{
		name: "reference to a membership by its name", board: ownBoards + shifts, line: 8, inDatabase: true,
		says: []string{"REFERENCE_UNCHECKED", `"team_user_id" IN VISIBLE teamUser`},
		more: "mutations: [{name: m, entity: shift, update: {team_user_id: $w}, guard: authenticated}]",
	},
	{name: "table of a parent", board: "visible: workspace_id IN (SELECT id FROM workspaces)", line: 3, says: []string{"SUBQUERY_UNFILTERED"}},
	{
		name: "value that the rule forbids", board: ownBoards + " AND NOT pinned", line: 5, says: []string{"WRITE_ALWAYS_FORBIDDEN", "may_hide"},
		more: "mutations: [{name: m, entity: board, update: {pinned: true}, guard: authenticated}]",
	},
	{
		name: "expression as a value", board: ownBoards, line: 5, says: []string{"EXPRESSION_AS_TEXT"},
		more: "mutations: [{name: m, entity: board, update: {api_key: now()}, guard: authenticated}]",
	},
	{
		name: "probe of hidden rows", board: ownBoards, line: 5, says: []string{"HIDDEN_DATA_LEAK"},
		more: "queries: [{name: q, entity: workspace, where: EXISTS (SELECT 1 FROM boards WHERE owner LIKE $p), guard: authenticated}]",
	},
	{
		name: "response of a second entity", line: 4, says: []string{"HIDDEN_DATA_RETURNED"}, onlyInFiles: true,
		board: ownBoards + ", hide: [parent_id]" + also("pin, from: boards, "+ownBoards),
		more:  "mutations: [{name: m, entity: pin, update: {pinned: true}, guard: authenticated}]",
	},
	{
		name: "response with more than the queries", line: 6, says: []string{"WRITE_WIDER_THAN_QUERIES"},
		board: ownBoards + also("pin, from: boards, "+ownBoards),
		more: "mutations: [{name: m, entity: pin, update: {pinned: true}, guard: authenticated}]\n" +
			"queries: [{name: q, entity: board, guard: " + isVerified + "}]",
	},
	{
		name: "entity over the edits", board: ownBoards + also(`edit, from: edits, visible: "TRUE"`), line: 6, inDatabase: true,
		says: []string{"DOCUMENT_EXPOSED"}, more: "documents: [{pattern: 'b.{id}', " + ofBoard + "}]",
	},
	{
		name: "two documents in one table", board: ownBoards, line: 5, says: []string{"DOCUMENT_SHARED"},
		more: "documents: [{pattern: 'a.{id}', " + ofBoard + "}, {pattern: 'b.{id}', " + ofBoard + "}]",
	},
}

// refusalOf returns the error with which a server ends, or nil as soon as it announces its address.
func refusalOf(t *testing.T, args ...string) error {
	t.Helper()
	r := start(t, nil, args...)
	testenv.Eventually(t, "the server ends or serves", func() bool { return len(r.done) > 0 || r.stdout.String() != "" })
	return r.stop()
}

// Each command names the line and the words to write. Only check passes what needs the database.
func TestEveryCommandRefusesTheSameMistakes(t *testing.T) {
	onEachEngine(t, func(t *testing.T, engine string) {
		base := "addr: 127.0.0.1:0\n" + newWriteBed(t, engine, slipSchema(engine)).config
		for _, m := range slips {
			if engine != "sqlite" && !m.inDatabase {
				continue
			}
			t.Run(m.name, func(t *testing.T) {
				t.Parallel()
				config := writeConfig(t, base+m.declarations())
				says := append([]string{fmt.Sprintf("(line %d)", strings.Count(base, "\n")+m.line)}, m.says...)
				if _, _, err := tw(t, nil, "check", "-c", config); !m.inDatabase {
					wantConfigError(t, err, says...)
				} else if err != nil {
					t.Errorf("check: %v", err)
				}
				wantConfigError(t, refusalOf(t, "serve", "-c", config), says...)
				wantConfigError(t, refusalOf(t, "dev", "--port", "0", "-c", config), says...)
				out, _, err := tw(t, nil, "doctor", "-c", config)
				if err == nil {
					t.Error("doctor passes")
				}
				wantInText(t, fmt.Sprint(out, err), says...)
			})
		}
	})
}

func TestAcceptLetsOneDeclarationRun(t *testing.T) {
	t.Parallel()
	base := newWriteBed(t, "sqlite", verdictSchema).config
	meant := slip{board: "visible: id IN VISIBLE workspace AND shared OR pinned, accept: [RULE_WRONG_TABLE, RULE_WITHOUT_PARENTHESES, WHERE_UNBOUNDED]"}
	serve(t, base+meant.declarations(), nil)
	wantNotInText(t, mustRun(t, "doctor", "-c", writeConfig(t, base+meant.declarations())), "RULE_W")
	if err := runProgram(t, base+meant.declarations()); err != nil {
		t.Errorf("a Go program: %v", err)
	}

	meant.more = "rules: [{name: other, where: $actor.id = 'a' AND 1 = 1 OR 2 = 2}]"
	_, _, err := tw(t, nil, "check", "-c", writeConfig(t, base+meant.declarations()))
	wantConfigError(t, err, `rules[0] "other"`)
}

// A refused reload leaves the rule as it was, and a migration that reveals a mistake stops nothing.
func TestRunningNodeOutlivesAVerdict(t *testing.T) {
	t.Parallel()
	b := newWriteBed(t, "sqlite", verdictSchema+"; CREATE TABLE cards (id integer PRIMARY KEY); INSERT INTO cards VALUES (1)")
	const rule = "visible: id IN VISIBLE workspace"
	yaml := strings.Replace(b.config, "0123456789}]", "0123456789, role: admin}]", 1) + "addr: 127.0.0.1:0\ntiming: {drain_window: 0s}\n" +
		slip{board: ownBoards + "}\n  - {name: card, from: cards, " + rule}.declarations()
	r := serveYAML(t, yaml)
	const key = "backend-key-0123456789"
	for wrong, code := range map[string]string{rule: "RULE_WRONG_TABLE", ownBoards + " AND shared OR pinned": "RULE_WITHOUT_PARENTHESES"} {
		r.edit(ownBoards, wrong)
		r.want(key, "POST /v1/config/reload", http.StatusUnprocessableEntity, code, "(line ")
	}

	r.edit()
	b.sql("ALTER TABLE cards ADD workspace_id integer REFERENCES workspaces")
	out, _, err := tw(t, nil, "doctor", "-c", r.path)
	if err == nil || !strings.Contains(out, "RULE_WRONG_TABLE") {
		t.Errorf("doctor: %v\n%s", err, out)
	}
	r.want(key, "POST /v1/config/reload", http.StatusOK)
	r.want(key, "GET /readyz", http.StatusOK)
}

// Ann may read only her row. Neither slip may show her Bob's.
func TestPoliciesThatWouldNotApplyAreRefused(t *testing.T) {
	t.Parallel()
	const policy = `CREATE TABLE boards (id integer PRIMARY KEY, owner text);
		CREATE POLICY own ON boards USING (owner = current_setting('request.jwt.claim.sub', true));`
	for _, c := range []struct{ ddl, keys, says string }{
		{"", "row_security: true", "ENABLE ROW LEVEL SECURITY"},
		{"ALTER TABLE boards ENABLE ROW LEVEL SECURITY", `visible: "TRUE"`, "set row_security: true"},
	} {
		db := newAppDB(t, testenv.Postgres(t), policy+c.ddl)
		config := writeConfig(t, db.config("addr: 127.0.0.1:0\nentities: [{name: board, from: boards, "+c.keys+"}]\n"+
			"queries: [{name: boards, entity: board, guard: authenticated}]"))
		wantConfigError(t, refusalOf(t, "serve", "-c", config), `entities[0] "board"`, c.says, "(line ")
		if out, _, err := tw(t, nil, "doctor", "-c", config); err == nil || !strings.Contains(out, "ROW_SECURITY_BYPASSED") {
			t.Errorf("doctor: %v\n%s", err, out)
		}
	}
}

// During an outage, a new board could take the key of a deleted one, and with it the history.
func TestKeyThatCouldBeReusedUnseenIsRefused(t *testing.T) {
	t.Parallel()
	base := "addr: 127.0.0.1:0\n" + newWriteBed(t, "postgres", verdictSchema).config
	base = regexp.MustCompile(`(?m)^channels:\n(  - .*\n)*`).ReplaceAllString(base, "")
	for keys, isRefused := range map[string]bool{
		"row: {entity: board}, history: {size: 9}":                     true,
		"row: {entity: board, never_reused: true}, history: {size: 9}": false,
		"row: {entity: board}":                                         false,
	} {
		chat := slip{board: ownBoards, more: "channels: [{pattern: 'chat.{id}', guard: authenticated, " + keys + "}]"}
		err := refusalOf(t, "serve", "-c", writeConfig(t, base+chat.declarations()))
		if isRefused {
			wantConfigError(t, err, `channels[0] "chat.{id}"`, "created_at", "never_reused: true", "(line ")
		} else if err != nil {
			t.Errorf("%s: %v", keys, err)
		}
	}
}

func TestDatabaseThatComesLateIsCheckedBeforeAnyClient(t *testing.T) {
	t.Parallel()
	pg := testenv.NewServer(t)
	orPanic(psql(pg.URL, verdictSchema))
	pg.Stop()
	wrong := slip{board: "visible: id IN VISIBLE workspace"}
	s := start(t, nil, "serve", "-c", writeConfig(t, "addr: 127.0.0.1:0\ndatabase: "+pg.URL+"\n"+wrong.declarations()))
	s.logWith("database unreachable", 1)
	pg.Start()
	testenv.Eventually(t, "the server ends or serves", func() bool { return len(s.done) > 0 || s.stdout.String() != "" })
	wantConfigError(t, s.stop(), "RULE_WRONG_TABLE")
	wantNotInText(t, s.stdout.String(), "listening")
}
