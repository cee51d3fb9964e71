CREATE TABLE people (
  id integer PRIMARY KEY,
  first_name text NOT NULL,
  joined_at timestamptz NOT NULL
);
CREATE TABLE tasks (
  id serial PRIMARY KEY,
  list_id integer NOT NULL,
  title text NOT NULL,
  line_2 text,
  short_code text UNIQUE,
  owner_id integer REFERENCES people,
  due_at timestamptz,
  created_at timestamp NOT NULL DEFAULT now(),
  start_day date,
  extra_data jsonb,
  seen_times timestamptz[] NOT NULL DEFAULT '{}'
);
CREATE TABLE notes (
  note_id serial PRIMARY KEY,
  task_id integer NOT NULL REFERENCES tasks ON DELETE CASCADE,
  note_text text NOT NULL,
  written_at timestamptz NOT NULL
);
