-- A kanban product for the scenario start. Members of a workspace see its boards, and all else
-- hangs below those. The benchmark replaces each @ by the prefix of one copy of these tables, and
-- COMMON by the columns that nearly all have.
CREATE TABLE @workspaces (id bigserial PRIMARY KEY, name text NOT NULL, slug text NOT NULL UNIQUE, description text,
  plan text NOT NULL DEFAULT 'free', week_starts_on int NOT NULL DEFAULT 1, card_prefix text, COMMON);
CREATE TABLE @workspace_members (id bigserial PRIMARY KEY, @workspace_id bigint NOT NULL REFERENCES @workspaces,
  user_id uuid NOT NULL REFERENCES users, role text NOT NULL DEFAULT 'member',
  UNIQUE (@workspace_id, user_id), COMMON);
CREATE TABLE @teams (id bigserial PRIMARY KEY, @workspace_id bigint NOT NULL REFERENCES @workspaces, name text NOT NULL,
  description text, color text, COMMON);
CREATE TABLE @templates (id bigserial PRIMARY KEY, @workspace_id bigint NOT NULL REFERENCES @workspaces, name text NOT NULL,
  layout jsonb NOT NULL DEFAULT '{}', COMMON);
CREATE TABLE @imports (id bigserial PRIMARY KEY, @workspace_id bigint NOT NULL REFERENCES @workspaces, source text NOT NULL,
  status text NOT NULL, COMMON);
CREATE TABLE @boards (id bigserial PRIMARY KEY, @workspace_id bigint NOT NULL REFERENCES @workspaces, name text NOT NULL,
  description text, slug text NOT NULL, archived boolean NOT NULL DEFAULT false, @team_id bigint REFERENCES @teams,
  @template_id bigint REFERENCES @templates, @import_id bigint REFERENCES @imports, COMMON);
CREATE TABLE @board_members (id bigserial PRIMARY KEY, @board_id bigint NOT NULL REFERENCES @boards,
  user_id uuid NOT NULL REFERENCES users, role text NOT NULL DEFAULT 'member', UNIQUE (@board_id, user_id), COMMON);
CREATE TABLE @sprints (id bigserial PRIMARY KEY, @board_id bigint NOT NULL REFERENCES @boards, name text NOT NULL, goal text,
  starts_on date, ends_on date, COMMON);
CREATE TABLE @labels (id bigserial PRIMARY KEY, @board_id bigint NOT NULL REFERENCES @boards, name text NOT NULL, color text,
  @import_id bigint REFERENCES @imports, COMMON);
CREATE TABLE @custom_fields (id bigserial PRIMARY KEY, @board_id bigint NOT NULL REFERENCES @boards, name text NOT NULL,
  kind text NOT NULL, options jsonb, COMMON);
CREATE TABLE @lists (id bigserial PRIMARY KEY, @board_id bigint NOT NULL REFERENCES @boards, name text NOT NULL,
  position int NOT NULL, card_limit int, @import_id bigint REFERENCES @imports, COMMON);
CREATE TABLE @cards (id bigserial PRIMARY KEY, @list_id bigint NOT NULL REFERENCES @lists, title text NOT NULL, description text,
  position int NOT NULL, number int, estimate int, due_at timestamptz, @sprint_id bigint REFERENCES @sprints,
  @import_id bigint REFERENCES @imports, COMMON);
CREATE TABLE @card_labels (@card_id bigint NOT NULL REFERENCES @cards, @label_id bigint NOT NULL REFERENCES @labels,
  PRIMARY KEY (@card_id, @label_id));
CREATE TABLE @field_values (id bigserial PRIMARY KEY, @card_id bigint NOT NULL REFERENCES @cards,
  @custom_field_id bigint NOT NULL REFERENCES @custom_fields, value text, COMMON);
CREATE TABLE @comments (id bigserial PRIMARY KEY, @card_id bigint NOT NULL REFERENCES @cards, body text NOT NULL, COMMON);
CREATE TABLE @attachments (id bigserial PRIMARY KEY, @card_id bigint NOT NULL REFERENCES @cards, name text NOT NULL,
  content_type text NOT NULL, size bigint NOT NULL, path text NOT NULL, COMMON);
CREATE TABLE @checklists (id bigserial PRIMARY KEY, @card_id bigint NOT NULL REFERENCES @cards, name text NOT NULL,
  position int NOT NULL, COMMON);
CREATE TABLE @checklist_items (id bigserial PRIMARY KEY, @checklist_id bigint NOT NULL REFERENCES @checklists, title text NOT NULL,
  completed boolean NOT NULL DEFAULT false, position int NOT NULL, COMMON);
CREATE TABLE @activities (id bigserial PRIMARY KEY, @card_id bigint NOT NULL REFERENCES @cards, kind text NOT NULL,
  from_list_id bigint REFERENCES @lists, to_list_id bigint REFERENCES @lists, @label_id bigint REFERENCES @labels,
  @comment_id bigint REFERENCES @comments, @attachment_id bigint REFERENCES @attachments, from_title text, to_title text, COMMON);
