-- search(title, …) reads issues_fts, which the triggers keep in step with issues.
-- FTS5 finds a row quickly only by its rowid. VACUUM may change the rowids of issues, whose key is
-- a text, so search_rows gives each issue a lasting number.
CREATE TABLE search_rows (number integer PRIMARY KEY, id text NOT NULL UNIQUE);
CREATE VIRTUAL TABLE issues_fts USING fts5(id UNINDEXED, title);
INSERT INTO search_rows (id) SELECT id FROM issues;
INSERT INTO issues_fts (rowid, id, title) SELECT number, id, title FROM search_rows JOIN issues USING (id) ORDER BY number;
CREATE TRIGGER issues_fts_insert AFTER INSERT ON issues BEGIN
  INSERT INTO search_rows (id) VALUES (new.id);
  INSERT INTO issues_fts (rowid, id, title) SELECT number, id, new.title FROM search_rows WHERE id = new.id;
END;
CREATE TRIGGER issues_fts_update AFTER UPDATE OF title ON issues BEGIN
  UPDATE issues_fts SET title = new.title WHERE rowid = (SELECT number FROM search_rows WHERE id = old.id);
END;
CREATE TRIGGER issues_fts_delete AFTER DELETE ON issues BEGIN
  DELETE FROM issues_fts WHERE rowid = (SELECT number FROM search_rows WHERE id = old.id);
  DELETE FROM search_rows WHERE id = old.id;
END;
