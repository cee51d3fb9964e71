CREATE TABLE users (id TEXT PRIMARY KEY, name TEXT NOT NULL, email TEXT);
CREATE TABLE projects (id INTEGER PRIMARY KEY, org INTEGER NOT NULL, name TEXT NOT NULL);
CREATE TABLE members (project_id INTEGER NOT NULL, user_id TEXT NOT NULL, PRIMARY KEY (project_id, user_id));
CREATE TABLE tasks (
  id INTEGER PRIMARY KEY, project_id INTEGER NOT NULL, title TEXT NOT NULL, lane TEXT NOT NULL DEFAULT 'todo',
  points INTEGER NOT NULL DEFAULT 0, assignee_id TEXT, note TEXT);
CREATE TABLE comments (id INTEGER PRIMARY KEY, task_id INTEGER NOT NULL, author_id TEXT NOT NULL, body TEXT NOT NULL);
CREATE TABLE labels (id INTEGER PRIMARY KEY, name TEXT NOT NULL);
CREATE TABLE task_labels (task_id INTEGER NOT NULL, label_id INTEGER NOT NULL, PRIMARY KEY (task_id, label_id));
CREATE TABLE cards (
  id INTEGER PRIMARY KEY, org INTEGER NOT NULL, title TEXT NOT NULL UNIQUE, lane TEXT NOT NULL DEFAULT 'todo',
  likes INTEGER NOT NULL DEFAULT 0, locked BOOLEAN NOT NULL DEFAULT FALSE, secret TEXT DEFAULT 'hidden');
CREATE TABLE samples (id INTEGER PRIMARY KEY, big BIGINT, ratio DOUBLE PRECISION, price NUMERIC(8, 2), done BOOLEAN, day DATE, at TIMESTAMPTZ, meta JSONB, words TEXT);

INSERT INTO users VALUES ('ann', 'Ann', 'ann@example.com'), ('bob', 'Bob', 'bob@example.com'), ('eve', 'Eve', NULL);
INSERT INTO projects VALUES (1, 1, 'Harbor'), (2, 1, 'Dock'), (3, 2, 'Reef');
INSERT INTO members VALUES (1, 'ann'), (1, 'bob'), (2, 'bob'), (3, 'eve');
INSERT INTO tasks VALUES
  (1, 1, 'Mend nets', 'todo', 3, 'ann', 'hidden'), (2, 1, 'Paint hull', 'doing', 5, 'bob', NULL),
  (3, 1, 'Buy rope', 'todo', 1, NULL, NULL), (4, 1, 'Sell nets', 'done', 8, 'ann', NULL),
  (5, 1, 'Check tides', 'todo', 5, 'bob', NULL), (6, 2, 'Oil crane', 'todo', 2, 'bob', NULL),
  (7, 3, 'Count fish', 'todo', 13, 'eve', NULL);
INSERT INTO comments VALUES (1, 1, 'bob', 'Which ones?'), (2, 1, 'ann', 'All'), (3, 1, 'bob', 'Fine'), (4, 2, 'ann', 'Blue'), (5, 7, 'eve', 'Many');
INSERT INTO labels VALUES (1, 'urgent'), (2, 'outdoor');
INSERT INTO task_labels VALUES (1, 1), (1, 2), (2, 2);
INSERT INTO cards (id, org, title, locked) VALUES (1, 1, 'First', FALSE), (2, 1, 'Locked', TRUE), (3, 2, 'Foreign', FALSE);
INSERT INTO samples VALUES
  (1, 9007199254740993, 0.25, 12.50, TRUE, '2024-02-29', '2024-02-29T12:30:00.123456Z', '{"kind":"a","sizes":[1,2]}', 'héllo "<&>"'),
  (2, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
