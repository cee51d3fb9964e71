CREATE TABLE sessions (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), user_id text NOT NULL);
CREATE TABLE members (user_id text, team_id integer, PRIMARY KEY (user_id, team_id));
CREATE TABLE tasks (
  id serial PRIMARY KEY,
  team_id integer NOT NULL,
  title text NOT NULL,
  done boolean NOT NULL DEFAULT false,
  created_at timestamp NOT NULL DEFAULT now()
);
CREATE INDEX ON members (team_id);
CREATE INDEX ON tasks (team_id, created_at, id);
