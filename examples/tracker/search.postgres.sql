-- search(title, …) uses this index.
CREATE INDEX issues_by_word ON issues USING gin (to_tsvector('simple', regexp_replace(title, '[-+./:<>@&~]', ' ', 'g')));
