CREATE TABLE cards (
  id INTEGER PRIMARY KEY, org INTEGER NOT NULL, title TEXT NOT NULL, lane TEXT NOT NULL,
  stock INTEGER NOT NULL, trashed INTEGER NOT NULL DEFAULT 0);
INSERT INTO cards VALUES (1, 1, 'Tar', 'todo', 5, 0), (2, 2, 'Rope', 'todo', 5, 0), (3, 1, 'Sail', 'old', 5, 0);
