CREATE TABLE tasks (
  id INTEGER PRIMARY KEY AUTOINCREMENT, org TEXT NOT NULL, title TEXT NOT NULL CHECK (title <> ''),
  state TEXT NOT NULL, priority INTEGER NOT NULL);
CREATE TABLE tags (id INTEGER PRIMARY KEY, task_id INTEGER NOT NULL REFERENCES tasks, name TEXT NOT NULL);
INSERT INTO tasks VALUES
  (1, 'north', 'Lamp', 'open', 1), (2, 'north', 'Desk é🙂', 'started', 3), (3, 'north', 'Toner', 'done', 2);
INSERT INTO tags VALUES (1, 3, 'office');
