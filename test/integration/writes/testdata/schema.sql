-- Both databases run this, after the fixture has replaced GENERATED_ID. A new id is the largest one
-- plus 1, so that a rollback uses none up.
CREATE TABLE orgs (id GENERATED_ID(orgs), name TEXT NOT NULL DEFAULT 'unnamed', secret TEXT NOT NULL DEFAULT 'hidden');
CREATE TABLE members (org_id INTEGER NOT NULL REFERENCES orgs, user_id TEXT NOT NULL, role TEXT NOT NULL DEFAULT 'member', PRIMARY KEY (org_id, user_id));
CREATE TABLE tickets (id GENERATED_ID(tickets), org_id INTEGER NOT NULL REFERENCES orgs, title TEXT NOT NULL DEFAULT '',
  votes BIGINT, items INTEGER NOT NULL DEFAULT 0, locked INTEGER NOT NULL DEFAULT 0);
CREATE TABLE items (id GENERATED_ID(items), ticket_id INTEGER NOT NULL REFERENCES tickets DEFERRABLE INITIALLY DEFERRED,
  text TEXT NOT NULL CHECK (text <> 'bad'));
CREATE TABLE markers (id GENERATED_ID(markers), ticket_id INTEGER NOT NULL, user_id TEXT NOT NULL, seen INTEGER NOT NULL, note TEXT, UNIQUE (ticket_id, user_id));
CREATE TABLE tags (id GENERATED_ID(tags), name TEXT NOT NULL, main INTEGER NOT NULL DEFAULT 0);

INSERT INTO orgs (id) VALUES (1), (2);
INSERT INTO members VALUES (1, 'ann', 'owner'), (1, 'bob', 'member'), (1, 'cat', 'owner'), (2, 'eve', 'owner'), (2, 'ann', 'member');
INSERT INTO tickets (id, org_id, locked) VALUES (1, 1, 0), (2, 1, 0), (3, 2, 0), (4, 1, 1);
INSERT INTO items VALUES (1, 1, 'a'), (2, 3, 'b'), (3, 1, 'c');
INSERT INTO markers VALUES (1, 1, 'ann', 1, NULL), (2, 3, 'eve', 1, 'first');
