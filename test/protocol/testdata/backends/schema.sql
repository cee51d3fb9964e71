CREATE TABLE pages (id INTEGER PRIMARY KEY, org INTEGER NOT NULL, owner_id TEXT NOT NULL, title TEXT NOT NULL, votes INTEGER NOT NULL DEFAULT 0);
CREATE TABLE items (id INTEGER PRIMARY KEY, page_id INTEGER NOT NULL REFERENCES pages, body TEXT NOT NULL);
CREATE TABLE markers (page_id INTEGER NOT NULL, user_id TEXT NOT NULL, seen INTEGER NOT NULL, PRIMARY KEY (page_id, user_id));
CREATE TABLE comments (id INTEGER PRIMARY KEY, page_id INTEGER NOT NULL, body TEXT NOT NULL);

INSERT INTO pages VALUES (1, 1, 'ann', 'Nets', 0), (2, 2, 'eve', 'Fish', 0);
INSERT INTO comments VALUES
  (1, 1, 'Which of the nets have to be mended before the boats go out again on Monday?'),
  (2, 1, 'All that are in the shed, and the two that still hang on the rack by the crane.'),
  (3, 1, 'Then we need more twine, because the last roll was used up a week ago.');
