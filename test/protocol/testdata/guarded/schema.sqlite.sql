CREATE TABLE page_updates (
  id INTEGER PRIMARY KEY, page_id INTEGER NOT NULL REFERENCES pages ON DELETE CASCADE, data BLOB NOT NULL);
CREATE INDEX page_updates_page ON page_updates (page_id);
