CREATE TABLE page_updates (
  id INTEGER PRIMARY KEY, page_id INTEGER NOT NULL REFERENCES pages ON DELETE CASCADE,
  part TEXT NOT NULL, actor TEXT, notified BOOLEAN NOT NULL DEFAULT false, data BLOB NOT NULL);
CREATE INDEX page_updates_page ON page_updates (page_id);
