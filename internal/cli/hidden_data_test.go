package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"github.com/google/go-cmp/cmp"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/wire"
)

// The actor, user1 of organization 1, can never see rows with ids from 100, or the columns budget
// and secret. Those are all that two worlds differ in.
const hiddenDataYAML = `
rules: [{name: member, args: [p], where: $p IN (SELECT project_id FROM members WHERE who = $actor.id)}]
sets: [{name: mine, sql: SELECT project_id FROM members WHERE who = $actor.id}]
entities:
  - {name: project, from: projects, visible: member(id), hide: [budget]}
  - name: task
    from: tasks
    visible: project_id IN VISIBLE project
    update: (meta->>'n')::int < 8
    hide: [secret]
    write: "TRUE"
    writable: [project_id, code, score, meta]
  - name: comment
    from: comments
    visible: task_id IN VISIBLE task AND (only_for IS NULL OR only_for = $actor.id)
    write: "TRUE"
    writable: [task_id, body]
    strict: true
  - {name: file, from: files, visible: project_id IN SET mine, writable: [project_id, code]}
  - {name: card, from: cards, visible: "(meta->>'n')::int < 9 AND org = $actor.org", write: "(meta->>'n')::int < 8", hide: [secret], writable: [org, code]}
  - {name: note, from: notes, policy: row.org == actor.claims.org, write: "TRUE", hide: [secret], writable: [org, code]}
queries:
  - {name: filtered, entity: task, where: id <> $step AND (project_id = $project OR score > $n), order: code, guard: public}
  - {name: top, entity: task, where: id <> $step AND score >= $n, order: score DESC, limit: 3, guard: public}
  - {name: cast, entity: task, where: "id <> $step AND (meta->>'n')::int > $n", guard: public}
  - {name: paged, entity: task, where: id <> $step AND score >= $n, order: score, page: {size: 2}, guard: public}
  - {name: cards, entity: card, where: "id <> $step AND (meta->>'n')::int >= $n", order: code, limit: 3, guard: public}
  - {name: byKey, entity: card, where: "id <> $step AND id > $n AND id < 200 AND (meta->>'n')::int >= 0", guard: public}
  - {name: notes, entity: note, where: id <> $step AND id > $n, order: code, limit: 3, guard: public}
  - {name: files, entity: file, where: id <> $step AND project_id <> $project, guard: public}
  - {name: discussed, entity: task, where: id <> $step AND EXISTS (SELECT 1 FROM VISIBLE comment c WHERE c.task_id = tasks.id AND c.id > $n), guard: public}
  - {name: castInside, entity: project, where: "id <> $step AND id IN (SELECT project_id FROM VISIBLE task WHERE (meta->>'n')::int > $n)", guard: public}
  - name: nested
    entity: project
    where: id <> $step AND id <> $project
    guard: public
    include:
      points: {sum: task.score, by: project_id}
      best: {max: task.score, by: project_id}
      tasks:
        many: task
        by: project_id
        where: (meta->>'n')::int > 1
        order: id
        limit: 3
        include: {comments: {count: comment, by: task_id}, latest: {many: comment, by: task_id, order: id DESC, limit: 1}}
  - {name: linked, entity: card, where: id <> $step AND id > $n, include: {task: {one: task, by: task_id}}, guard: public}
  - {name: totals, entity: task, where: "id <> $step AND (meta->>'n')::int >= $n", values: {n: count(*), points: sum(score)}, guard: public}
  - {name: groups, entity: task, where: id <> $step AND score >= $n, group: project_id, values: {n: count(*), best: max(score)}, guard: public}
  - name: joined
    sql: SELECT t.id, p.name FROM tasks t JOIN projects p ON p.id = t.project_id WHERE t.id <> $step AND CAST(t.meta->>'n' AS int) > $n ORDER BY t.id
    key: id
    input: [{name: n, type: int}, {name: step, type: int}]
    guard: public
mutations:
  - {name: addTask, entity: task, insert: {id: $id, project_id: $project, code: $code, score: $score, meta: '{"n":3}'}, guard: public}
  - {name: editTask, entity: task, update: {project_id: $project, code: $code, score: $score}, conflict: server-wins, guard: public}
  - {name: dropTask, entity: task, delete: true, guard: public}
  - {name: addComment, entity: comment, insert: {id: $id, task_id: $task, body: $code}, guard: public}
  - {name: editComment, entity: comment, update: {task_id: $task, body: $code}, guard: public}
  - {name: addFile, entity: file, insert: {id: $id, project_id: $project, code: $code}, guard: public}
  - {name: addCard, entity: card, insert: {id: $id, org: $org, code: $code, meta: '{"n":3}'}, guard: public}
  - {name: editCard, entity: card, update: {org: $org, code: $code}, guard: public}
  - {name: dropCard, entity: card, delete: true, guard: public}
  - {name: addNote, entity: note, insert: {id: $id, org: $org, code: $code}, guard: public}
  - {name: editNote, entity: note, update: {org: $org, code: $code}, guard: public}
  - {name: dropNote, entity: note, delete: true, guard: public}
`

func hiddenDataDDL(engine string) string {
	ddl := `CREATE TABLE projects (id integer PRIMARY KEY, name text, budget integer);
		CREATE TABLE members (project_id integer NOT NULL, who text NOT NULL, PRIMARY KEY (project_id, who));
		CREATE TABLE tasks (id integer PRIMARY KEY, project_id integer NOT NULL REFERENCES projects, code text NOT NULL,
			score integer CHECK (score < 10), meta DOCUMENT, secret text, UNIQUE (project_id, code));
		CREATE TABLE comments (id integer PRIMARY KEY, task_id integer, body text NOT NULL, only_for text);
		CREATE TABLE files (id integer PRIMARY KEY, project_id integer REFERENCES projects, code text, UNIQUE (project_id, code));
		CREATE TABLE cards (id integer PRIMARY KEY, org integer, code text, task_id integer, meta DOCUMENT, secret text, UNIQUE (code, org));
		CREATE TABLE notes (id integer PRIMARY KEY, org integer, code text, meta DOCUMENT, secret text, UNIQUE (org, code));
		INSERT INTO projects VALUES (1, 'a', 1), (2, 'b', 1), (3, 'c', 1), (100, 'x', 1), (101, 'y', 1);
		INSERT INTO members VALUES (1, 'user1'), (2, 'user1');`
	const overdrawn = "(SELECT budget FROM projects WHERE id = NEW.project_id) < 0 AND NEW.secret IS NULL"
	if engine == "sqlite" {
		return strings.ReplaceAll(ddl, "DOCUMENT", "JSON") +
			"CREATE TRIGGER pay AFTER INSERT ON tasks WHEN " + overdrawn + " BEGIN SELECT RAISE(ABORT, 'overdrawn'); END;"
	}
	return strings.ReplaceAll(ddl, "DOCUMENT", "jsonb") + `
		CREATE FUNCTION pay() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN IF ` + overdrawn + ` THEN RAISE 'overdrawn'; END IF; RETURN NULL; END $$;
		CREATE TRIGGER pay AFTER INSERT ON tasks FOR EACH ROW EXECUTE FUNCTION pay();`
}

// visibleChange returns SQL that changes what the actor sees.
func visibleChange(r *rand.Rand) string {
	id, n, code, project := 1+r.IntN(6), r.IntN(10), r.IntN(8), 1+r.IntN(3)
	return oneOf(r,
		fmt.Sprintf(`INSERT INTO tasks VALUES (%d, %d, 'c%d', %d, '{"n":%d}', 's') ON CONFLICT DO NOTHING;`, id, project, code, n, r.IntN(10)),
		fmt.Sprintf(`INSERT INTO tasks VALUES (%d, 1, 'c%d', %d, '{"n":%[3]d}', 's') ON CONFLICT DO NOTHING;`, id, code, n),
		fmt.Sprintf(`UPDATE tasks SET score = %d WHERE id = %d;`, n, id),
		fmt.Sprintf(`INSERT INTO comments VALUES (%d, %d, 'hello', NULL) ON CONFLICT DO NOTHING;`, id, 1+n%6),
		fmt.Sprintf(`INSERT INTO files VALUES (%d, %d, 'c%d') ON CONFLICT DO NOTHING;`, id, project, code),
		fmt.Sprintf(`INSERT INTO cards VALUES (%d, 1, 'c%d', %d, '{"n":%d}', 's') ON CONFLICT DO NOTHING;`, id, code, anyID(r), n),
		fmt.Sprintf(`INSERT INTO notes VALUES (%d, 1, 'c%d', '{"n":%d}', 's') ON CONFLICT DO NOTHING;`, id, code, n),
		oneOf(r, `INSERT INTO members VALUES (3, 'user1') ON CONFLICT DO NOTHING;`, `DELETE FROM members WHERE project_id = 3 AND who = 'user1';`),
	)
}

// hiddenChange returns SQL that changes nothing that the actor sees. Some of its documents make the
// casts of queries and rules fail.
func hiddenChange(r *rand.Rand, postgres bool) string {
	id, n, code, project := 100+r.IntN(6), r.IntN(10), r.IntN(8), 100+r.IntN(2)
	meta := oneOf(r, `{"n":5}`, `{"n":9}`, `{"n":1.5}`, `{"n":"text"}`, `{"n":99999999999}`)
	if !postgres && r.IntN(2) == 0 {
		meta = "no JSON"
	}
	return oneOf(r,
		fmt.Sprintf(`INSERT INTO tasks VALUES (%d, %d, 'c%d', %d, '%s', 's') ON CONFLICT DO NOTHING;`, id, project, code, n, meta),
		fmt.Sprintf(`INSERT INTO comments VALUES (%d, %d, 'private', 'user2') ON CONFLICT DO NOTHING;`, id, anyID(r)),
		fmt.Sprintf(`INSERT INTO files VALUES (%d, %d, 'c%d') ON CONFLICT DO NOTHING;`, id, project, code),
		fmt.Sprintf(`INSERT INTO cards VALUES (%d, 2, 'c%d', 1, '%s', 's') ON CONFLICT DO NOTHING;`, id, code, meta),
		fmt.Sprintf(`INSERT INTO notes VALUES (%d, 2, 'c%d', '%s', 's') ON CONFLICT DO NOTHING;`, id, code, meta),
		fmt.Sprintf(`DELETE FROM %s WHERE id = %d;`, oneOf(r, "tasks", "comments", "files", "cards", "notes"), id),
		fmt.Sprintf(`UPDATE %s SET secret = 's%d' WHERE id %% 2 = %d;`, oneOf(r, "tasks", "cards", "notes"), n, code%2),
		fmt.Sprintf(`UPDATE projects SET budget = CASE WHEN id < 100 THEN %d ELSE %[1]d - 5 END;`, n),
		oneOf(r, `INSERT INTO projects VALUES (102, 'z', 1) ON CONFLICT DO NOTHING;`, `DELETE FROM projects WHERE id = 102;`),
		oneOf(r, fmt.Sprintf(`INSERT INTO members VALUES (%d, 'user2') ON CONFLICT DO NOTHING;`, anyProject(r)), `DELETE FROM members WHERE who = 'user2';`),
	)
}

func anyID(r *rand.Rand) int      { return oneOf(r, 1+r.IntN(6), 1+r.IntN(6), 100+r.IntN(6)) }
func anyProject(r *rand.Rand) int { return oneOf(r, 1, 1, 2, 2, 3, 100, 101, 102) }

// randomWrite returns a mutation and its input. An insert that the rules may allow has an id below
// 100, since a collision of primary keys cannot be hidden.
func randomWrite(r *rand.Rand) (name, input string) {
	code := fmt.Sprintf(`"c%d"`, r.IntN(12))
	if r.IntN(10) == 0 {
		code = "null"
	}
	name = oneOf(r, "addTask", "addTask", "editTask", "editTask", "dropTask", "addComment", "editComment", "addFile",
		"addCard", "editCard", "dropCard", "addNote", "editNote", "dropNote")
	var parent int
	var rest string
	switch {
	case strings.HasPrefix(name, "drop"):
		return name, fmt.Sprintf(`{"id":%d}`, anyID(r))
	case strings.HasSuffix(name, "Task"):
		parent = anyProject(r)
		rest = fmt.Sprintf(`"project":%d,"score":%d`, parent, oneOf(r, r.IntN(10), r.IntN(10), r.IntN(10), 10, 1<<40))
	case name == "addFile":
		parent = anyProject(r)
		rest = fmt.Sprintf(`"project":%d`, parent)
	case strings.HasSuffix(name, "Comment"):
		parent = anyID(r)
		rest = fmt.Sprintf(`"task":%d`, parent)
	default:
		rest = fmt.Sprintf(`"org":%d`, 1+r.IntN(2))
	}
	id := anyID(r)
	if strings.HasPrefix(name, "add") && parent < 100 && rest != `"org":2` {
		id = 1 + r.IntN(40)
	}
	return name, fmt.Sprintf(`{"id":%d,"code":%s,%s}`, id, code, rest)
}

var hiddenDataQueries = []string{
	"filtered", "top", "cast", "paged", "cards", "byKey", "notes", "files", "discussed", "castInside", "nested", "linked", "totals", "groups", "joined",
}

// randomInput differs for each step. A result that a node still has from an earlier subscription
// could otherwise be served while it is being read again, in one world but not in the other.
func randomInput(r *rand.Rand, query string, step int) string {
	members := fmt.Sprintf(`"n":%d`, r.IntN(6))
	switch query {
	case "filtered":
		members += fmt.Sprintf(`,"project":%d`, anyProject(r))
	case "files", "nested":
		members = fmt.Sprintf(`"project":%d`, anyProject(r))
	case "paged":
		members += fmt.Sprintf(`,"limit":%d,"from":{"score":%d,"id":%d}`, 1+r.IntN(4), r.IntN(6), anyID(r))
	}
	return fmt.Sprintf(`{"step":%d,%s}`, 1000+step, members)
}

// world is a database with a node, and the actor's connection to it.
type world struct {
	*writeBed
	hidden   *rand.Rand
	conn     *websocket.Conn
	sids     map[string]string // by qid
	sums     map[string]string // by sid: the checksum of the result
	versions map[string]uint64 // by qid
}

func newWorld(t *testing.T, engine, rows string, stream uint64) *world {
	w := &world{
		writeBed: newWriteBed(t, engine, hiddenDataDDL(engine)+rows),
		hidden:   testenv.NewRand(testenv.Seed(t), stream), sids: map[string]string{}, sums: map[string]string{}, versions: map[string]uint64{},
	}
	w.node = serve(t, w.config+hiddenDataYAML, nil)
	conn, _, err := websocket.Dial(t.Context(), strings.Replace(w.node.url, "http", "ws", 1)+"/v1/socket", &websocket.DialOptions{
		Subprotocols: []string{wire.Subprotocol}, HTTPHeader: http.Header{"Authorization": {"Bearer " + w.bearer()}},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.CloseNow() })
	w.conn = conn
	w.send(`{"type":"hello","protocol":1,"client":"0123456789abcdef"}`)
	w.frames()
	return w
}

func (w *world) bearer() string { return token(w.t, "user1", map[string]any{"org": 1}) }

func (w *world) changeHidden(n int) {
	var sql strings.Builder
	for range n {
		sql.WriteString(hiddenChange(w.hidden, w.postgres))
	}
	w.sql(sql.String())
}

func (w *world) send(frame string) {
	if err := w.conn.Write(w.t.Context(), websocket.MessageText, []byte(frame)); err != nil {
		w.t.Fatal(err)
	}
}

// read adds the next frame to those of its subscription, without the members that differ between
// any two nodes. It returns the frame's type and, of a barrier, the versions that it names.
func (w *world) read(all map[string][]string) (kind string, lists map[string]wire.ListVersion) {
	ctx, cancel := context.WithTimeout(w.t.Context(), testenv.Patience)
	defer cancel()
	_, data, err := w.conn.Read(ctx)
	var members map[string]any
	var frame struct {
		Type, SID, QID, Sum string
		Version             uint64
		Lists               map[string]wire.ListVersion
	}
	if err := errors.Join(err, json.Unmarshal(data, &members), json.Unmarshal(data, &frame)); err != nil || frame.Type == wire.TypeRefused {
		w.t.Fatalf("frame %s: %v", data, err)
	}
	switch frame.Type {
	case wire.TypeSubscribed:
		w.sids[frame.QID] = frame.SID
	case wire.TypeSnapshot, wire.TypePatch:
		frame.SID = w.sids[frame.QID]
		w.versions[frame.QID], w.sums[frame.SID] = frame.Version, frame.Sum
	case wire.TypeUnsubscribed:
		maps.DeleteFunc(w.sids, func(_, sid string) bool { return sid == frame.SID })
	default:
		return frame.Type, frame.Lists
	}
	for _, name := range []string{"qid", "epoch", "version", "commit", "stale", "retryAfterMs"} {
		delete(members, name)
	}
	all[frame.SID] = append(all[frame.SID], string(orPanic(json.Marshal(members))))
	return frame.Type, nil
}

// frames returns the frames of each subscription, until one has an awaited type and all results
// include what has been committed.
func (w *world) frames(awaited ...string) map[string][]string {
	all := map[string][]string{}
	var kind string
	var lists map[string]wire.ListVersion
	for len(awaited) > 0 && !slices.Contains(awaited, kind) {
		kind, _ = w.read(all)
	}
	w.send(`{"type":"reach","id":"1"}`)
	for kind != wire.TypeReached {
		kind, lists = w.read(all)
	}
	for qid, list := range lists {
		for w.sids[qid] != "" && w.versions[qid] < list.Offset {
			w.read(all)
		}
	}
	return all
}

// observation is all that the actor learns in one step.
type observation struct {
	Response string
	Frames   map[string][]string
	Sums     map[string]string
}

// hiddenDataStep is one action, which is the same in both worlds.
type hiddenDataStep struct {
	what    string
	run     func(w *world) (response string)
	awaited []string
}

// randomStep gives each query one subscription, which it opens and closes in turn.
func randomStep(r *rand.Rand, open map[string]bool, step int) hiddenDataStep {
	query := hiddenDataQueries[step%len(hiddenDataQueries)]
	frame := func(text string, awaited ...string) hiddenDataStep {
		return hiddenDataStep{what: text, awaited: awaited, run: func(w *world) string { w.send(text); return "" }}
	}
	switch choice := r.IntN(10); {
	case !open[query]:
		open[query] = true
		return frame(fmt.Sprintf(`{"type":"subscribe","sid":%q,"query":%[1]q,"input":%s,"shape":true}`, query, randomInput(r, query, step)),
			wire.TypeSnapshot, wire.TypeUnsubscribed)
	case choice == 0:
		open[query] = false
		return frame(fmt.Sprintf(`{"type":"unsubscribe","sid":%q}`, query), wire.TypeUnsubscribed)
	case choice == 1:
		return hiddenDataStep{what: "only hidden changes", run: func(*world) string { return "" }}
	case choice == 2:
		input := randomInput(r, query, step)
		return hiddenDataStep{what: query + input, run: func(w *world) string {
			code, body := readQuery(w.t, w.node, query, input, `{"id":"user1","org":1}`)
			if code != http.StatusOK {
				w.t.Errorf("GET %s%s: %d %s", query, input, code, body)
			}
			return fmt.Sprint(code, " ", resultPosition.ReplaceAllString(body, ""))
		}}
	case choice == 3:
		sql := visibleChange(r)
		return hiddenDataStep{what: sql, run: func(w *world) string {
			w.sql(sql + hiddenChange(w.hidden, w.postgres))
			return ""
		}}
	}
	name, input := randomWrite(r)
	return hiddenDataStep{what: name + input, run: func(w *world) string { return w.write(1, name, input) }}
}

var resultPosition = regexp.MustCompile(`"(qid|epoch|version|now|retry\w*)":("[^"]*"|\d+),?`)

// Two databases differ only in what is hidden from an actor, and keep changing in that. The actor
// does the same in both, and must not be able to tell them apart.
func TestHiddenDataMakesNoDifference(t *testing.T) {
	testenv.Slow(t)
	// After this deadline revoked rows leave in a patch of their own, in whichever world is slower.
	testenv.Extend(t, timing.RevokeAfter)
	app.OnKinds(t, func(t *testing.T, kind app.Kind) {
		engine := string(kind)
		r := testenv.Rand(t)
		var rows strings.Builder
		for range 60 {
			rows.WriteString(visibleChange(r))
		}
		worlds := [2]*world{newWorld(t, engine, rows.String(), 1), newWorld(t, engine, rows.String(), 2)}
		worlds[0].changeHidden(60) // the other world starts with nothing to hide
		open, outcomes := map[string]bool{}, map[string]int{}
		for i := range testenv.Size(40, 150) {
			step := randomStep(r, open, i)
			var seen [2]observation
			for n, w := range worlds {
				w.changeHidden(2)
				seen[n].Response = step.run(w)
				seen[n].Frames, seen[n].Sums = w.frames(step.awaited...), maps.Clone(w.sums)
			}
			if diff := cmp.Diff(seen[0], seen[1]); diff != "" {
				t.Fatalf("step %d, %s:\n%s", i, step.what, diff)
			}
			text := fmt.Sprint(seen[0])
			for _, outcome := range []string{`"records"`, `"rows"`, `"patch"`, "WRITE_FORBIDDEN", "RECORD_GONE", "MUTATION_REFUSED"} {
				outcomes[outcome] += strings.Count(text, outcome)
			}
		}
		t.Log(outcomes)
		for _, outcome := range []string{`"records"`, `"rows"`, "WRITE_FORBIDDEN", "RECORD_GONE", "MUTATION_REFUSED"} {
			if outcomes[outcome] == 0 {
				t.Errorf("no step had the outcome %s", outcome)
			}
		}
	})
}
