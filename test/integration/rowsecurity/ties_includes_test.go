package rowsecurity_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/query"
)

// forumRelations gives the first message of each thread an author, a like and a quote.
// The author is a colleague of the thread's user.
const forumRelations = `
CREATE TABLE people (id uuid PRIMARY KEY, name text, seen int, hidden boolean DEFAULT false);
CREATE TABLE likes (id int PRIMARY KEY, message int, who uuid);
CREATE TABLE tags (id int PRIMARY KEY); INSERT INTO tags VALUES (1);
ALTER TABLE tags ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON tags USING (true);
CREATE TABLE tagged (message int, tag int, PRIMARY KEY (message, tag));
ALTER TABLE messages ADD author uuid, ADD quote int, REPLICA IDENTITY FULL;
ALTER TABLE people ENABLE ROW LEVEL SECURITY, REPLICA IDENTITY FULL;
ALTER TABLE likes ENABLE ROW LEVEL SECURITY, REPLICA IDENTITY FULL;
INSERT INTO people SELECT md5(id::text)::uuid, 'p' || id FROM threads;
INSERT INTO members SELECT 100 + id, id, md5(id::text)::uuid FROM threads;
INSERT INTO likes SELECT id, 10 * id + 1, md5(id::text)::uuid FROM threads;
INSERT INTO threads VALUES (5, 1); INSERT INTO messages VALUES (51, 5);
UPDATE messages SET author = md5(thread::text)::uuid, quote = CASE id WHEN 11 THEN 51 ELSE id + 1 END WHERE id % 10 = 1;
CREATE FUNCTION in_thread(wanted int) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE sql AS
	'SELECT EXISTS (SELECT FROM threads t JOIN members m ON m.tenant = t.tenant WHERE t.id = wanted AND m.who = auth.uid() GROUP BY t.id)';
ALTER POLICY p ON messages USING (in_thread(thread));
CREATE POLICY p ON likes USING (EXISTS (SELECT FROM messages m WHERE m.id = likes.message));
CREATE POLICY p ON people USING (NOT hidden AND EXISTS (
	SELECT FROM members a JOIN members b ON a.tenant = b.tenant WHERE a.who = auth.uid() AND b.who = people.id));`

func TestIncludesAndTotalsAreNotReadForStrangers(t *testing.T) {
	t.Parallel()
	type step struct {
		sql   string
		reads uint64 // statements and lookups under a role, of all three users
		want  string // part of x in the first user's first row, or "gone"
	}
	with := func(include query.Include) query.Definition {
		return query.Definition{Order: "id", Limit: 20, Include: map[string]query.Include{"x": include}}
	}
	name := []string{"name"}
	for title, test := range map[string]struct {
		def   query.Definition
		steps []step
	}{
		"a count of likes": {with(query.Include{Count: "likes", By: "message"}), []step{
			{"INSERT INTO likes VALUES (4, 11)", 1, "2"},
			{"UPDATE threads SET tenant = 9 WHERE id = 1", 1, "gone"},
			{"UPDATE threads SET tenant = 1 WHERE id = 1", 2, "2"},
		}},
		"the author": {with(query.Include{One: "people", By: "author", Columns: name}), []step{
			{"UPDATE people SET seen = 1", 0, "p1"},
			{"UPDATE people SET name = 'Ann' WHERE name = 'p1'", 1, "Ann"},
			{"UPDATE people SET hidden = true WHERE name = 'Ann'", 1, "null"},
			{"UPDATE people SET hidden = false", 1, "Ann"},
			{"UPDATE members SET tenant = 9 WHERE id = 101", 1, "null"},
			{"UPDATE members SET tenant = 1 WHERE id = 101", 1, "Ann"},
		}},
		"a quote from another thread": {with(query.Include{One: "messages", On: map[string]string{"id": "quote"}}), []step{
			{"UPDATE threads SET tenant = 9 WHERE id = 5", 1, "null"},
			{"UPDATE threads SET tenant = 1 WHERE id = 5", 1, "51"},
		}},
		"a count through a junction": {with(query.Include{Count: "tags", Through: "tagged (message, tag)"}), []step{
			{"INSERT INTO tagged VALUES (11, 1)", 1, "1"},
			{"DELETE FROM tagged", 1, "0"},
		}},
		"a total": {query.Definition{Values: map[string]string{"x": "count(*)"}}, []step{
			{"UPDATE threads SET tenant = 9 WHERE id = 1", 1, "0"},
			{"UPDATE threads SET tenant = 1 WHERE id = 1", 1, "2"},
		}},
	} {
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			test.def.Where = "thread = $thread"
			f := followForum(t, forumRelations, test.def, "likes", "people", "tags")
			ofStrangers := []step{
				{sql: "INSERT INTO threads VALUES (9, 9)"},
				{sql: "INSERT INTO messages VALUES (91, 9)"},
				{sql: "INSERT INTO members VALUES (9, 9, md5('9')::uuid)"},
				{sql: "INSERT INTO likes VALUES (9, 91); INSERT INTO tagged VALUES (91, 1)"},
				{sql: "DELETE FROM threads WHERE id = 9"},
			}
			for _, s := range append(ofStrangers, test.steps...) {
				before := f.spent()
				f.exec(s.sql)
				after := f.spent()
				reads := after.whole + after.lookups - before.whole - before.lookups
				var snapshot struct{ Rows []struct{ X json.RawMessage } }
				check(json.Unmarshal(f.entries[0].Snapshot().Payload, &snapshot))
				got := "gone"
				if len(snapshot.Rows) > 0 {
					got = string(snapshot.Rows[0].X)
				}
				if reads != s.reads || !strings.Contains(got, s.want) {
					t.Errorf("%s\n cost %d reads and left %s, want %d and %s", s.sql, reads, got, s.reads, s.want)
				}
			}
		})
	}
}
