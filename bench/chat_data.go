package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
)

// The sizes of the team chat. chatSchema has the same numbers.
const (
	leastWorkspaces    = 40
	workspacePeople    = 40 // without those for whom it is the second workspace
	workspaceChannels  = 20
	publicChannels     = 16 // of each workspace; the private ones come last
	messagesPerChannel = 300
	messageBytes       = 100
)

// chatSchema creates the team chat.
//
// Person p belongs to workspace p / 40, and channel c to workspace c / 20, whose first channel is
// the general one. Each person has joined that and seven others. Every fifth person is also a
// member of a second workspace, and no two colleagues have the same one. The nth message of
// channel c has the id n * channels + c, so the channels take turns as they do over time. Each
// person has 0 to 20 unread messages in a channel, so that few have the same read mark.
const chatSchema = `
CREATE TABLE workspace (id integer PRIMARY KEY);
CREATE TABLE person (id integer PRIMARY KEY, name text NOT NULL, status text NOT NULL);
CREATE TABLE member (workspace_id integer NOT NULL, person_id integer NOT NULL, PRIMARY KEY (workspace_id, person_id));
CREATE TABLE channel (id integer PRIMARY KEY, workspace_id integer NOT NULL, name text NOT NULL, private boolean NOT NULL);
CREATE TABLE joined (channel_id integer NOT NULL, person_id integer NOT NULL, last_read integer NOT NULL, PRIMARY KEY (channel_id, person_id));
CREATE TABLE message (id integer PRIMARY KEY, channel_id integer NOT NULL, author_id integer NOT NULL, body text NOT NULL);
CREATE TABLE reaction (message_id integer NOT NULL, person_id integer NOT NULL, emoji text NOT NULL, PRIMARY KEY (message_id, person_id, emoji));
CREATE TABLE mention (message_id integer NOT NULL, person_id integer NOT NULL, PRIMARY KEY (message_id, person_id));

INSERT INTO workspace SELECT generate_series(0, {workspaces} - 1);
INSERT INTO person SELECT p, 'Person ' || p, 'available' FROM generate_series(0, {workspaces} * 40 - 1) p;
INSERT INTO member SELECT id / 40, id FROM person;
INSERT INTO member SELECT (id / 40 + 1 + id % 40 / 5) % {workspaces}, id FROM person WHERE id % 5 = 0;
INSERT INTO channel SELECT c, c / 20, 'channel-' || c, c % 20 >= 16 FROM generate_series(0, {channels} - 1) c;
INSERT INTO joined SELECT c, id, (299 - (id * 5 + k * 8) % 21) * {channels} + c FROM person, generate_series(0, 7) k,
	LATERAL (SELECT id / 40 * 20 + CASE k WHEN 0 THEN 0 ELSE 1 + (id % 40 + 3 * k) % 19 END AS c) chosen;
INSERT INTO message SELECT id, c, c / 20 * 40 + (id / {channels} * 7 + c) % 40, rpad('Message ' || id, 100, ' and so on')
	FROM generate_series(0, 300 * {channels} - 1) id, LATERAL (SELECT id % {channels} AS c) chosen;
INSERT INTO reaction SELECT id, channel_id / 20 * 40 + (author_id + 11) % 40, 'smile' FROM message WHERE id / {channels} % 4 = 0;
INSERT INTO mention SELECT (259 - 90 * k + person_id % 40) * {channels} + channel_id, person_id
	FROM joined, generate_series(0, 2) k WHERE k = 0 OR channel_id % 20 > 0;

CREATE INDEX ON member (person_id);
CREATE INDEX ON channel (workspace_id);
CREATE INDEX ON joined (person_id);
CREATE INDEX ON message (channel_id, id);
CREATE INDEX ON mention (person_id, message_id);
ALTER TABLE member ADD FOREIGN KEY (workspace_id) REFERENCES workspace, ADD FOREIGN KEY (person_id) REFERENCES person;
ALTER TABLE channel ADD FOREIGN KEY (workspace_id) REFERENCES workspace;
ALTER TABLE joined ADD FOREIGN KEY (channel_id) REFERENCES channel, ADD FOREIGN KEY (person_id) REFERENCES person;
ALTER TABLE message ADD FOREIGN KEY (channel_id) REFERENCES channel, ADD FOREIGN KEY (author_id) REFERENCES person;
ALTER TABLE reaction ADD FOREIGN KEY (message_id) REFERENCES message, ADD FOREIGN KEY (person_id) REFERENCES person;
ALTER TABLE mention ADD FOREIGN KEY (message_id) REFERENCES message, ADD FOREIGN KEY (person_id) REFERENCES person`

// chatSize is the size of a chat.
type chatSize struct {
	workspaces int
	company    int // the people of [companySchema], or zero for none
}

// chatFor returns the size of a chat in which each client can be another user.
func chatFor(clients int) chatSize {
	return chatSize{workspaces: max(leastWorkspaces, (clients+workspacePeople-1)/workspacePeople)}
}

func (s chatSize) people() int   { return s.workspaces * workspacePeople }
func (s chatSize) channels() int { return s.workspaces * workspaceChannels }

func (s chatSize) schema() string {
	schema := chatSchema
	if s.company > 0 {
		schema += companySchema
	}
	return strings.NewReplacer(
		"{workspaces}", strconv.Itoa(s.workspaces),
		"{channels}", strconv.Itoa(s.channels()),
		"{others}", strconv.Itoa(s.company-s.people()),
	).Replace(schema)
}

func workspaceOf(user int) int      { return user / workspacePeople }
func generalChannelOf(user int) int { return workspaceOf(user) * workspaceChannels }

// chatStatements has the queries of config/chat.yaml as plain statements that share no code with a
// server. $1 is the query's input, or the user if it has none. They need no access rules, because
// no client asks for what its user may not see.
var chatStatements = map[string]string{
	"messages": `SELECT m.*, (SELECT to_jsonb(p) FROM person p WHERE p.id = m.author_id) AS author,
		(SELECT coalesce(jsonb_agg(r ORDER BY person_id, emoji), '[]') FROM reaction r WHERE r.message_id = m.id) AS reactions
		FROM message m WHERE channel_id = $1 ORDER BY id DESC LIMIT 50`,
	"sidebar": `SELECT c.*, (SELECT to_jsonb(m) FROM message m WHERE m.channel_id = c.id ORDER BY m.id DESC LIMIT 1) AS last
		FROM channel c JOIN joined j ON j.channel_id = c.id WHERE j.person_id = $1 ORDER BY c.id`,
	"unread": `SELECT j.*, (SELECT count(*) FROM message m WHERE m.channel_id = j.channel_id AND m.id > j.last_read) AS unread
		FROM joined j WHERE person_id = $1 ORDER BY channel_id`,
	"inbox": `SELECT n.*, to_jsonb(m) || jsonb_build_object('author', p) AS message
		FROM mention n JOIN message m ON m.id = n.message_id JOIN person p ON p.id = m.author_id
		WHERE n.person_id = $1 ORDER BY n.message_id DESC LIMIT 20`,
	"people": `SELECT m.*, to_jsonb(p) AS person FROM member m JOIN person p ON p.id = m.person_id
		WHERE workspace_id = $1 ORDER BY person_id`,
}

// chatRowsOf returns a function that reads a view's rows from the database. It reads those that
// users share once.
func chatRowsOf(ctx context.Context, db store) func(user int, v view) ([]record, error) {
	shared := map[string][]record{}
	return func(user int, v view) ([]record, error) {
		statementFor := func(id int) string { return strings.ReplaceAll(chatStatements[v.query], "$1", strconv.Itoa(id)) }
		if v.input == noInput {
			return db.query(ctx, statementFor(user))
		}
		sql := statementFor(v.input)
		if shared[sql] == nil {
			rows, err := db.query(ctx, sql)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", v.query, err)
			}
			shared[sql] = rows
		}
		return shared[sql], nil
	}
}
