CREATE TABLE "Session" (id text PRIMARY KEY, "userId" text NOT NULL);
CREATE TABLE "Member" ("userId" text, "teamId" integer, PRIMARY KEY ("userId", "teamId"));
CREATE TABLE "Task" (id serial PRIMARY KEY, "teamId" integer NOT NULL, title text NOT NULL);
CREATE INDEX ON "Task" ("teamId");
CREATE TABLE "Note" (id text PRIMARY KEY, title text NOT NULL, body text NOT NULL, ends timestamptz NOT NULL);
