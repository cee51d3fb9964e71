-- search(title, …) reads this table, which the triggers keep in step with issues.
CREATE VIRTUAL TABLE issues_fts USING fts5(id UNINDEXED, title);
INSERT INTO issues_fts SELECT id, title FROM issues;
CREATE TRIGGER issues_fts_insert AFTER INSERT ON issues BEGIN
  INSERT INTO issues_fts VALUES (new.id, new.title);
END;
CREATE TRIGGER issues_fts_update AFTER UPDATE OF title ON issues BEGIN
  UPDATE issues_fts SET title = new.title WHERE id = old.id;
END;
CREATE TRIGGER issues_fts_delete AFTER DELETE ON issues BEGIN
  DELETE FROM issues_fts WHERE id = old.id;
END;
