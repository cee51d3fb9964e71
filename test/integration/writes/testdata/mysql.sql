-- This is schema.sql for MySQL, which defers no constraint, and whose triggers cannot change their
-- own table.
CREATE TABLE orgs (id int AUTO_INCREMENT PRIMARY KEY, name varchar(50) NOT NULL DEFAULT 'unnamed', secret varchar(50) NOT NULL DEFAULT 'hidden');
CREATE TABLE members (org_id int NOT NULL, user_id varchar(50) NOT NULL, role varchar(50) NOT NULL DEFAULT 'member', PRIMARY KEY (org_id, user_id),
  FOREIGN KEY (org_id) REFERENCES orgs (id));
CREATE TABLE tickets (id int AUTO_INCREMENT PRIMARY KEY, org_id int NOT NULL, title varchar(500) NOT NULL DEFAULT '',
  votes bigint, items int NOT NULL DEFAULT 0, locked int NOT NULL DEFAULT 0, FOREIGN KEY (org_id) REFERENCES orgs (id));
CREATE TABLE items (id int AUTO_INCREMENT PRIMARY KEY, ticket_id int NOT NULL, text mediumtext NOT NULL CHECK ("text" <> 'bad'),
  FOREIGN KEY (ticket_id) REFERENCES tickets (id));
CREATE TABLE markers (id int AUTO_INCREMENT PRIMARY KEY, ticket_id int NOT NULL, user_id varchar(50) NOT NULL, seen int NOT NULL, note mediumtext,
  UNIQUE (ticket_id, user_id));
CREATE TABLE tags (id int AUTO_INCREMENT PRIMARY KEY, name varchar(50) NOT NULL, main int NOT NULL DEFAULT 0);

INSERT INTO orgs (id) VALUES (1), (2);
INSERT INTO members VALUES (1, 'ann', 'owner'), (1, 'bob', 'member'), (1, 'cat', 'owner'), (2, 'eve', 'owner'), (2, 'ann', 'member');
INSERT INTO tickets (id, org_id, locked) VALUES (1, 1, 0), (2, 1, 0), (3, 2, 0), (4, 1, 1);
INSERT INTO items VALUES (1, 1, 'a'), (2, 3, 'b'), (3, 1, 'c');
INSERT INTO markers VALUES (1, 1, 'ann', 1, NULL), (2, 3, 'eve', 1, 'first');

CREATE TRIGGER count_items AFTER INSERT ON items FOR EACH ROW UPDATE tickets SET items = items + 1 WHERE id = NEW.ticket_id;
