package rowsecurity_test

import (
	"fmt"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// ownedChats gives user 1 the chats 1 to 3, and user 2 chat 4.
const ownedChats = `
CREATE TABLE chats (id int PRIMARY KEY, owner uuid);
CREATE TABLE messages (id int PRIMARY KEY, chat_id int REFERENCES chats);
CREATE TABLE tags (id int PRIMARY KEY);
CREATE TABLE chat_tags (chat_id int REFERENCES chats, tag_id int REFERENCES tags, PRIMARY KEY (chat_id, tag_id));
INSERT INTO chats SELECT n, ('00000000-0000-4000-8000-00000000000' || 1 + n / 4)::uuid FROM generate_series(1, 4) n;
INSERT INTO messages VALUES (1, 1), (2, 3), (3, 3), (4, 2), (5, 2), (6, 2), (7, 4);
INSERT INTO tags VALUES (1), (2), (3);
INSERT INTO chat_tags VALUES (2, 1), (3, 1), (3, 2), (4, 3);
ALTER TABLE chats ENABLE ROW LEVEL SECURITY;
ALTER TABLE messages ENABLE ROW LEVEL SECURITY;
ALTER TABLE chat_tags ENABLE ROW LEVEL SECURITY;
CREATE POLICY p ON chats USING (owner = auth.uid());
CREATE POLICY p ON messages USING (EXISTS (SELECT 1 FROM chats c WHERE c.id = messages.chat_id));
CREATE POLICY p ON chat_tags USING (chat_id IN (SELECT id FROM chats));
`

// chatEntities returns the rules of ownedChats in one of three forms.
func chatEntities(form string) []tidewire.Entity {
	entities := []tidewire.Entity{
		{Name: "chat", From: "chats", Visible: "owner = $actor.id", Unfiltered: true},
		{Name: "message", From: "messages", Visible: "chat_id IN VISIBLE chat", Unfiltered: true},
		{Name: "chat_tag", From: "chat_tags", Visible: "chat_id IN VISIBLE chat", Unfiltered: true},
	}
	if form != "hand-written" {
		for i, e := range entities {
			entities[i] = tidewire.Entity{Name: e.Name, From: e.From, RowSecurity: true, EvaluatePolicies: form == "evaluated"}
		}
	}
	return append(entities, tidewire.Entity{Name: "tag", From: "tags"})
}

func TestInheritedRulesGiveTheSameResultsInEveryForm(t *testing.T) {
	t.Parallel()
	const (
		through    = "VISIBLE chat_tag (chat_id, tag_id)"
		ofMessages = " FROM messages WHERE chat_id = c.id"
		ofTags     = " FROM chat_tags WHERE chat_id = c.id"
		byValue    = "x DESC NULLS LAST"
	)
	keys := []string{}
	cases := map[string]struct {
		include query.Include
		order   string
		value   string // the SQL for the include of the chat c
	}{
		"last message": {
			query.Include{One: "message", By: "chat_id", Order: "id DESC", Columns: keys},
			"x.id DESC NULLS LAST", "jsonb_build_object('id', id)" + ofMessages + " ORDER BY id DESC LIMIT 1",
		},
		"count":         {query.Include{Count: "message", By: "chat_id"}, byValue, "count(*)" + ofMessages},
		"max":           {query.Include{Max: "message.id", By: "chat_id"}, byValue, "max(id)" + ofMessages},
		"count of tags": {query.Include{Count: "tag", Through: through}, byValue, "count(*)" + ofTags},
		"max of tags":   {query.Include{Max: "tag.id", Through: through}, byValue, "max(tag_id)" + ofTags},
		"tags": {
			query.Include{Many: "tag", Through: through},
			"id", "coalesce(jsonb_agg(jsonb_build_object('id', tag_id) ORDER BY tag_id), '[]')" + ofTags,
		},
		// Only the join implies a rule. A subquery over the same entity keeps it.
		"subquery": {
			query.Include{Count: "message", By: "chat_id", Where: "EXISTS (SELECT 1 FROM VISIBLE message m WHERE m.id = 7)"},
			byValue, "count(*)" + ofMessages + " AND c.owner IN (SELECT owner FROM chats o, messages m WHERE o.id = m.chat_id AND m.id = 7)",
		},
	}
	expected := func(name string, user int) string {
		order := byValue
		if cases[name].order == "id" {
			order = "id"
		}
		rows := fmt.Sprintf("SELECT id, (SELECT %s) AS x FROM chats c WHERE owner = '%s' ORDER BY %s, id LIMIT 2", cases[name].value, uuid(user), order)
		return "SELECT replace(coalesce(array_to_json(array_agg(r)), '[]')::text, ' ', '') FROM (" + rows + ") r"
	}
	for _, form := range []string{"hand-written", "translated", "evaluated"} {
		t.Run(form, func(t *testing.T) {
			t.Parallel()
			d := newDatabase(t, ownedChats)
			decl := declarations{entities: chatEntities(form)}
			for name, c := range cases {
				def := query.Definition{Name: name, Columns: keys, Order: c.order, Limit: 2, Include: map[string]query.Include{"x": c.include}}
				if c.order != "id" {
					def.Order += ", id"
				}
				decl.queries = append(decl.queries, over("chat", def))
			}
			s := d.serve(decl)
			users := map[int]*user{1: s.user(1), 2: s.user(2)}
			results := map[int]map[string]*result{1: {}, 2: {}}
			for name := range cases {
				for n, u := range users {
					results[n][name] = u.follow(name, nil)
				}
				if q := must(s.CompiledQuery(t.Context(), name)); (q.Role != "") != (form == "evaluated") {
					t.Errorf("%s has the role %q: %q", name, q.Role, q.RowSecurity)
				}
			}
			for _, change := range chatChanges(t) {
				d.exec(change)
				for n, u := range users {
					u.reach()
					for name, r := range results[n] {
						if got, want := r.text(), d.exec(expected(name, n)); got != want || r.refused() {
							t.Errorf("%s of user %d = %s (refused: %t), want %s", name, n, got, r.refused(), want)
						}
					}
				}
				if t.Failed() {
					t.Fatalf("the last change was %s", change)
				}
			}
		})
	}
}

// chatChanges returns random writes to ownedChats. The first statement changes nothing.
func chatChanges(t *testing.T) []string {
	rnd := testenv.Rand(t)
	chat := func() int { return 1 + rnd.IntN(4) }
	changes := []string{"SELECT"}
	for round := range testenv.Size(2, 6) {
		changes = append(changes,
			fmt.Sprintf("INSERT INTO messages VALUES (%d, %d)", 8+round, chat()),
			fmt.Sprintf("INSERT INTO chat_tags VALUES (%d, %d) ON CONFLICT DO NOTHING", chat(), 1+rnd.IntN(3)),
			fmt.Sprintf("UPDATE chats SET owner = '%s' WHERE id = %d", uuid(2-round%2), chat()),
			fmt.Sprintf("UPDATE messages SET chat_id = %d WHERE id = %d", chat(), 1+rnd.IntN(8+round)),
			fmt.Sprintf("DELETE FROM chat_tags WHERE chat_id = %d", chat()))
	}
	return changes
}

// This query compiles only with its policy, which makes $now the clock.
func TestTableBehindTheClockOfAPolicyGetsItsPlan(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, secrets+"ALTER TABLE docs ADD ends timestamptz DEFAULT '2999-01-01';"+
		policy("docs", "ends > now()")+policy("secrets", "who = auth.uid()"))
	def := query.Definition{Name: "lasting", Where: "ends > $now + interval '1 hour' AND id IN (SELECT doc FROM secrets)"}
	d.serve(docs(over("docs", def))).user(1).follow("lasting", nil).wantIDs("1")
}
