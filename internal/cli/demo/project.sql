CREATE TABLE projects (
  id INTEGER PRIMARY KEY AUTOINCREMENT,
  visitor TEXT NOT NULL UNIQUE,
  reply TEXT, -- the name of the newest reply's stream
  created_at TEXT NOT NULL DEFAULT CURRENT_TIMESTAMP
);

CREATE TABLE members (
  project_id INTEGER NOT NULL REFERENCES projects ON DELETE CASCADE,
  user_id TEXT NOT NULL,
  role TEXT NOT NULL,
  PRIMARY KEY (project_id, user_id)
);
CREATE INDEX members_user ON members (user_id);

CREATE TABLE tasks (
  id INTEGER PRIMARY KEY AUTOINCREMENT,
  project_id INTEGER NOT NULL REFERENCES projects ON DELETE CASCADE,
  title TEXT NOT NULL CHECK (length(title) BETWEEN 1 AND 80),
  lane TEXT NOT NULL DEFAULT 'todo' CHECK (lane IN ('todo', 'doing', 'done'))
);
CREATE INDEX tasks_project ON tasks (project_id);

CREATE TABLE note_updates (
  id INTEGER PRIMARY KEY,
  project_id INTEGER NOT NULL REFERENCES projects ON DELETE CASCADE,
  data BLOB NOT NULL
);
CREATE INDEX note_updates_project ON note_updates (project_id);

CREATE TRIGGER demo_tasks_full BEFORE INSERT ON tasks
WHEN (SELECT count(*) FROM tasks WHERE project_id = new.project_id) >= 200
BEGIN SELECT RAISE(ABORT, 'a project of the demo has at most 200 tasks'); END;
