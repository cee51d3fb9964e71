CREATE TABLE tasks (id integer PRIMARY KEY AUTOINCREMENT, title varchar NOT NULL, lock_version integer NOT NULL DEFAULT 0);
