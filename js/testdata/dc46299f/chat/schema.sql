CREATE TABLE turns (
  id text PRIMARY KEY, chat text NOT NULL, position integer, author text NOT NULL, message text,
  status text, stream text, claim text, version integer, body text,
  created_at text NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ'))
);
CREATE TABLE files (chat text, id text, content text NOT NULL, PRIMARY KEY (chat, id));
