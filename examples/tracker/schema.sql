-- For SQLite and PostgreSQL. Times are Unix milliseconds.
CREATE TABLE users (id text PRIMARY KEY, name text NOT NULL);
CREATE TABLE labels (id text PRIMARY KEY, name text NOT NULL, hue integer NOT NULL);
CREATE TABLE projects (id text PRIMARY KEY, name text NOT NULL, owner_id text NOT NULL REFERENCES users);
CREATE TABLE members (project_id text REFERENCES projects, user_id text REFERENCES users, PRIMARY KEY (project_id, user_id));
CREATE TABLE issues (
  id text PRIMARY KEY,
  project_id text NOT NULL REFERENCES projects,
  title text NOT NULL CHECK (title <> ''),
  body text NOT NULL DEFAULT '',
  state text NOT NULL DEFAULT 'open' CHECK (state IN ('open', 'closed')),
  priority integer NOT NULL DEFAULT 1 CHECK (priority BETWEEN 0 AND 3),
  assignee_id text REFERENCES users,
  created bigint NOT NULL
);
CREATE TABLE issue_labels (issue_id text REFERENCES issues, label_id text REFERENCES labels, PRIMARY KEY (issue_id, label_id));
CREATE TABLE comments (id text PRIMARY KEY, issue_id text NOT NULL REFERENCES issues, author_id text NOT NULL REFERENCES users, body text NOT NULL, created bigint NOT NULL);
CREATE TABLE visits (id text PRIMARY KEY, issue_id text NOT NULL REFERENCES issues, user_id text NOT NULL, seen bigint NOT NULL);

CREATE INDEX members_by_user ON members (user_id);
-- Clients may sort by each of these columns in either direction, and the id breaks ties.
CREATE INDEX issues_by_age ON issues (project_id, created, id);
CREATE INDEX issues_by_age_desc ON issues (project_id, created DESC, id);
CREATE INDEX issues_by_priority ON issues (project_id, priority, id);
CREATE INDEX issues_by_priority_desc ON issues (project_id, priority DESC, id);
CREATE INDEX issues_by_title ON issues (project_id, title, id);
CREATE INDEX issues_by_title_desc ON issues (project_id, title DESC, id);
CREATE INDEX issues_by_priority_and_age ON issues (project_id, priority, created);
CREATE INDEX comments_by_issue ON comments (issue_id, created);
CREATE INDEX visits_by_issue ON visits (issue_id, user_id, seen);
