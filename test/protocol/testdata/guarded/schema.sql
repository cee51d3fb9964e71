CREATE TABLE projects (id INTEGER PRIMARY KEY, owner_id TEXT NOT NULL);
CREATE TABLE members (project_id INTEGER NOT NULL, user_id TEXT NOT NULL, PRIMARY KEY (project_id, user_id));
CREATE TABLE pages (id INTEGER PRIMARY KEY, project_id INTEGER NOT NULL, owner_id TEXT NOT NULL, title TEXT NOT NULL);
CREATE TABLE comments (id INTEGER PRIMARY KEY, page_id INTEGER NOT NULL, body TEXT NOT NULL);
CREATE TABLE essays (id INTEGER PRIMARY KEY, body TEXT NOT NULL);

INSERT INTO projects VALUES (1, 'ann'), (2, 'eve');
INSERT INTO members VALUES (1, 'ann'), (1, 'bob'), (2, 'eve');
INSERT INTO pages VALUES (1, 1, 'ann', 'Nets'), (2, 2, 'eve', 'Fish');
INSERT INTO comments VALUES
  (1, 1, 'Which of the nets have to be mended before the boats go out again on Monday?'),
  (2, 1, 'All that are in the shed, and the two that still hang on the rack by the crane.'),
  (3, 1, 'Then we need more twine, because the last roll was used up a week ago.');
WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200)
INSERT INTO essays SELECT i, replace('xxxxxxxxxx', 'x', replace('xxxxxxxxxx', 'x', 'flöd "e" ')) FROM n;
