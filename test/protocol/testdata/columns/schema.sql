CREATE TABLE teams (id integer PRIMARY KEY, boss text);
CREATE TABLE people (
  id integer PRIMARY KEY, name text, org integer DEFAULT 1, team integer DEFAULT 1, owner text DEFAULT 'ann',
  salary integer DEFAULT 7001, phone text DEFAULT '555', grade integer DEFAULT 3, review text DEFAULT 'good',
  todo text DEFAULT 'call', done integer DEFAULT 0, token text DEFAULT 'secret');
INSERT INTO teams VALUES (1, 'ann'), (2, 'bob');
INSERT INTO people (id) VALUES (1), (2), (3), (4);
