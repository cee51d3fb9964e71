CREATE TABLE issues (
  id INTEGER PRIMARY KEY, org INTEGER NOT NULL, title TEXT NOT NULL, state TEXT NOT NULL,
  priority INTEGER NOT NULL, assignee TEXT, cost INTEGER NOT NULL DEFAULT 0);
CREATE TABLE labels (id INTEGER PRIMARY KEY, org INTEGER NOT NULL, name TEXT NOT NULL);
CREATE TABLE issue_labels (
  issue_id INTEGER NOT NULL REFERENCES issues, label_id INTEGER NOT NULL REFERENCES labels,
  PRIMARY KEY (issue_id, label_id));
INSERT INTO issues (id, org, title, state, priority, assignee) VALUES
  (1, 1, 'Login fails', 'open', 3, 'ann'), (2, 1, 'Slow search', 'started', 1, NULL),
  (3, 1, 'Old login page', 'done', 2, 'bob'), (4, 2, 'Other login', 'open', 5, 'eve'),
  (5, 1, '100% width', 'open', 4, 'bob');
INSERT INTO labels VALUES (1, 1, 'bug'), (2, 1, 'design'), (3, 2, 'secret');
INSERT INTO issue_labels VALUES (1, 1), (3, 2), (2, 3);
