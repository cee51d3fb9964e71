CREATE TABLE edits (
  id INTEGER PRIMARY KEY, project_id INTEGER NOT NULL REFERENCES projects ON DELETE CASCADE, data BLOB NOT NULL);
CREATE INDEX edits_project ON edits (project_id);
