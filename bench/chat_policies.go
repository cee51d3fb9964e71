package main

import (
	"flag"
	"fmt"
	"strings"
)

var evaluatedChat = flag.Bool("evaluated", false, "give the chat policies that PostgreSQL evaluates, in place of its rules")

// chatPolicies are the rules of config/chat.yaml as policies.
var chatPolicies = []struct{ table, using string }{
	{"member", "in_workspace(workspace_id)"},
	{"person", "EXISTS (SELECT FROM member m WHERE m.person_id = person.id)"},
	{"channel", "in_workspace(workspace_id) AND (NOT private OR id IN (SELECT channel_id FROM joined WHERE person_id = me()))"},
	{"joined", "person_id = me()"},
	{"message", "EXISTS (SELECT FROM channel c WHERE c.id = message.channel_id)"},
	{"reaction", "EXISTS (SELECT FROM message m WHERE m.id = reaction.message_id)"},
	{"mention", "person_id = me()"},
}

// withChatRules adds the configuration of the chat to a setup, and with -evaluated its policies.
func withChatRules(s setup) setup {
	s.config = configOf("chat")
	if !*evaluatedChat {
		return s
	}
	s.prepare = append(s.prepare,
		sqlOf(`DO $$ BEGIN CREATE ROLE app_user; EXCEPTION WHEN duplicate_object THEN NULL; END $$`),
		sqlOf(`CREATE FUNCTION me() RETURNS integer STABLE LANGUAGE sql AS $$ SELECT current_setting('app.user_id')::integer $$`),
		sqlOf(`CREATE FUNCTION in_workspace(wanted integer) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE sql AS $$
			SELECT EXISTS (SELECT FROM member WHERE workspace_id = wanted AND person_id = me()) $$`))
	entities := "\npostgres: {row_security: {role: app_user, settings: {app.user_id: sub}}}\nentities:\n"
	for _, p := range chatPolicies {
		entities += fmt.Sprintf("  - {name: %[1]s, from: %[1]s, row_security: true, evaluate_policies: true}\n", p.table)
		s.prepare = append(s.prepare,
			sqlOf("GRANT SELECT ON "+p.table+" TO app_user"),
			sqlOf("ALTER TABLE "+p.table+" ENABLE ROW LEVEL SECURITY"),
			sqlOf("CREATE POLICY readers ON "+p.table+" USING ("+p.using+")"))
	}
	settings, _, _ := strings.Cut(s.config, "\nentities:\n")
	_, queries, _ := strings.Cut(s.config, "\nqueries:\n")
	s.config = settings + entities + "queries:\n" + queries
	return s
}
