CREATE TABLE projects (id INTEGER PRIMARY KEY, name TEXT NOT NULL);
CREATE TABLE members (project_id INTEGER NOT NULL REFERENCES projects, user_id TEXT NOT NULL, PRIMARY KEY (project_id, user_id));
CREATE TABLE cards (id INTEGER PRIMARY KEY, title TEXT NOT NULL, org INTEGER NOT NULL);
INSERT INTO projects VALUES (1, 'Plan'), (2, 'Plan'), (3, 'Plan'), (4, 'Plan');
INSERT INTO members SELECT id, 'ann' FROM projects;
