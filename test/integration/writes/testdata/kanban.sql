CREATE TABLE staff (id integer PRIMARY KEY, space_id integer NOT NULL, user_id text NOT NULL, role text NOT NULL);
CREATE TABLE role_permissions (id integer PRIMARY KEY, role text NOT NULL, permission text NOT NULL);
CREATE TABLE overrides (id integer PRIMARY KEY, staff_id integer NOT NULL REFERENCES staff, permission text NOT NULL, granted integer NOT NULL);
CREATE TABLE boards (id integer PRIMARY KEY, space_id integer NOT NULL, title text);
CREATE TABLE lists (id integer PRIMARY KEY, board_id integer NOT NULL REFERENCES boards, title text);
CREATE TABLE cards (id integer PRIMARY KEY, list_id integer NOT NULL REFERENCES lists, title text,
	archived integer NOT NULL DEFAULT 0, assignee text, due integer, updated_at text);
CREATE TABLE labels (id integer PRIMARY KEY, card_id integer NOT NULL REFERENCES cards, title text);
CREATE TABLE events (id text PRIMARY KEY, card_id integer NOT NULL REFERENCES cards, title text, author text);
CREATE TABLE checklists (id integer PRIMARY KEY, card_id integer NOT NULL REFERENCES cards, title text);
CREATE TABLE points (id integer PRIMARY KEY, checklist_id integer NOT NULL REFERENCES checklists, title text);

INSERT INTO staff VALUES (1, 1, 'ann', 'editor'), (2, 1, 'bob', 'editor');
INSERT INTO role_permissions VALUES (1, 'editor', 'view'), (2, 'editor', 'edit');
INSERT INTO overrides VALUES (1, 2, 'view', 0);
INSERT INTO boards VALUES (1, 1, 'Launch');
INSERT INTO lists VALUES (1, 1, 'Doing');
INSERT INTO cards (id, list_id) VALUES (1, 1), (2, 1), (3, 1), (4, 1), (5, 1), (6, 1), (7, 1), (8, 1), (9, 1);
INSERT INTO checklists VALUES (1, 1, 'Review');
INSERT INTO points VALUES (1, 1, 'old');
