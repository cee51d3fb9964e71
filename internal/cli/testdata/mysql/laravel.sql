-- A small application, with the types and the framework's tables that Laravel's migrations produce.
CREATE TABLE migrations (id int unsigned AUTO_INCREMENT PRIMARY KEY, migration varchar(255) NOT NULL, batch int NOT NULL);
CREATE TABLE jobs (id bigint unsigned AUTO_INCREMENT PRIMARY KEY, queue varchar(255) NOT NULL, payload longtext NOT NULL);
CREATE TABLE sessions (id varchar(255) PRIMARY KEY, user_id bigint unsigned, user_agent text, payload longtext NOT NULL);
CREATE TABLE users (
  id bigint unsigned AUTO_INCREMENT PRIMARY KEY,
  name varchar(255) NOT NULL,
  email varchar(255) NOT NULL UNIQUE,
  password varchar(255) NOT NULL,
  remember_token varchar(100),
  created_at timestamp NULL,
  updated_at timestamp NULL
);
CREATE TABLE teams (id bigint unsigned AUTO_INCREMENT PRIMARY KEY, name varchar(255) NOT NULL);
CREATE TABLE team_user (
  team_id bigint unsigned NOT NULL,
  user_id bigint unsigned NOT NULL,
  role varchar(255),
  PRIMARY KEY (team_id, user_id),
  FOREIGN KEY (team_id) REFERENCES teams (id) ON DELETE CASCADE,
  FOREIGN KEY (user_id) REFERENCES users (id) ON DELETE CASCADE
);
CREATE TABLE tasks (
  id bigint unsigned AUTO_INCREMENT PRIMARY KEY,
  team_id bigint unsigned NOT NULL,
  user_id bigint unsigned,
  title varchar(255) NOT NULL,
  notes text,
  done tinyint(1) NOT NULL DEFAULT 0,
  estimate decimal(8, 2),
  due_on date,
  `order` int NOT NULL DEFAULT 0,
  created_at timestamp NULL,
  updated_at timestamp NULL,
  deleted_at timestamp NULL,
  FOREIGN KEY (team_id) REFERENCES teams (id) ON DELETE CASCADE,
  FOREIGN KEY (user_id) REFERENCES users (id) ON DELETE SET NULL
);
CREATE TABLE reminders (id char(36) DEFAULT (uuid()) PRIMARY KEY, user_id bigint unsigned NOT NULL, title varchar(255) NOT NULL);
CREATE TABLE task_views (task_id bigint unsigned NOT NULL, seen_at timestamp NULL);
CREATE TABLE old_orders (id int PRIMARY KEY) ENGINE = MyISAM;
CREATE VIEW open_tasks AS SELECT id FROM tasks WHERE NOT done;

INSERT INTO users (id, name, email, password) VALUES (1, 'Ann', 'ann@example.com', 'classified'), (2, 'Bob', 'bob@example.com', 'classified');
INSERT INTO teams VALUES (1, 'Design'), (2, 'Sales');
INSERT INTO team_user VALUES (1, 1, 'owner'), (2, 2, 'owner');
INSERT INTO tasks (team_id, user_id, title) VALUES (1, 1, 'of Ann'), (2, 2, 'of Bob');
