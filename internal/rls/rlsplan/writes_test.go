package rlsplan

import (
	"testing"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/rls"
)

// importedNotes describes a table with imported rules, and the roles that Tidewire can switch to.
type importedNotes struct {
	assumable    survey.Roles
	ownerDefault string
	firings      []survey.Firing
	config       sqlrole.Config
}

// plan plans the entity "notes". Clients were granted everything but the column edited.
func (n importedNotes) plan(t *testing.T) *Set {
	notes := table("public", "notes", "id", "owner", "body", "edited")
	notes.Def.Key = []int{0}
	notes.Def.Columns[1].Default = n.ownerDefault
	notes.RowSecurity = true
	notes.Firings = n.firings
	notes.Policies = []survey.Policy{{Command: "ALL", Permissive: true, Roles: survey.Everyone, Using: "owner = auth.uid()"}}
	for _, name := range []string{"id", "owner", "body"} {
		notes.Columns[name] = survey.Column{Select: survey.SignedIn, Insert: survey.Everyone, Update: survey.SignedIn}
	}
	function := func(schema, name, body string) survey.Function {
		return survey.Function{Schema: schema, Name: name, Language: "plpgsql", Body: body}
	}
	db := &survey.Database{Roles: survey.Everyone, User: "tidewire", Tables: []*survey.Table{notes}, Functions: []survey.Function{
		function("auth", "uid", "RETURN current_setting('request.jwt.claims')::json ->> 'sub'"),
		function("public", "stamp", "NEW.owner := auth.uid()"),
		function("public", "protect", "IF current_user = 'authenticated' THEN RAISE 'no'; END IF"),
		function("public", "touch", "NEW.edited := now() AT TIME ZONE current_setting('TimeZone')"),
		function("public", "echo", "UPDATE notes SET body = 'copy'"),
	}}
	pl := &planner{
		Request: Request{Config: n.config}, db: db, unassumable: map[survey.Roles]finding.Finding{},
		set: &Set{Config: n.config.WithDefaults(), Assumable: n.assumable, Plans: map[string]*Plan{}},
	}
	for _, role := range bothRoles {
		if n.assumable&role == 0 {
			pl.unassumable[role] = finding.Finding{Code: CodeRole, Fix: "GRANT " + pl.set.RoleName(role)}
		}
	}
	p, err := pl.plan(Entity{Name: "notes", Table: row.Name{Schema: "public", Table: "notes"}, Imported: rls.Fingerprint(db, notes)})
	if err != nil {
		t.Fatal(err)
	}
	pl.set.Plans["notes"] = p
	return pl.set
}

func TestModeOfImportedWrites(t *testing.T) {
	fires := func(function string, command survey.Command, columns ...string) survey.Firing {
		return survey.Firing{Function: "public." + function, Commands: []survey.Command{command}, Columns: columns}
	}
	with := func(firings ...survey.Firing) importedNotes { return importedNotes{firings: firings} }
	var (
		byDefault     = importedNotes{ownerDefault: "auth.uid()"}
		signedInOnly  = importedNotes{ownerDefault: "auth.uid()", assumable: survey.SignedIn}
		granted       = importedNotes{ownerDefault: "auth.uid()", assumable: survey.Everyone}
		configured    = importedNotes{assumable: survey.Everyone, config: sqlrole.Config{Role: "authenticated"}}
		insertAll     = Statement{Command: survey.Insert, Columns: []string{"body", "owner"}, ByServer: []string{"owner"}}
		insertBody    = Statement{Command: survey.Insert, Columns: []string{"body"}}
		insertStamped = Statement{Command: survey.Insert, Columns: []string{"edited"}, ByServer: []string{"edited"}}
		update        = Statement{Command: survey.Update, Columns: []string{"body"}}
		updateStamped = Statement{Command: survey.Update, Columns: []string{"body", "edited"}, ByServer: []string{"edited"}}
		updateForged  = Statement{Command: survey.Update, Columns: []string{"edited"}}
		remove        = Statement{Command: survey.Delete}
	)
	for _, c := range []struct {
		name      string
		notes     importedNotes
		role      survey.Roles
		statement Statement
		want      WriteMode
	}{
		{"insert that sets the column", byDefault, survey.SignedIn, insertAll, AsTidewire},
		{"insert that uses the default", byDefault, survey.SignedIn, insertBody, Postponed},
		{"update beside a default", byDefault, survey.SignedIn, update, AsTidewire},
		{"delete beside a default", byDefault, survey.SignedIn, remove, AsTidewire},
		{"default without the caller", importedNotes{ownerDefault: "gen_random_uuid()"}, survey.SignedIn, insertBody, AsTidewire},

		{"insert with its trigger", with(fires("stamp", survey.Insert)), survey.SignedIn, insertAll, Postponed},
		{"update beside an insert trigger", with(fires("stamp", survey.Insert)), survey.SignedIn, update, AsTidewire},
		{"update with its trigger", with(fires("protect", survey.Update)), survey.SignedIn, update, Postponed},
		{"update of the trigger's column", with(fires("protect", survey.Update, "owner", "body")), survey.SignedIn, update, Postponed},
		{"update of another column", with(fires("protect", survey.Update, "owner")), survey.SignedIn, update, AsTidewire},
		{"delete with its trigger", with(fires("protect", survey.Delete)), survey.SignedIn, remove, Postponed},
		{"delete beside an update trigger", with(fires("protect", survey.Update)), survey.SignedIn, remove, AsTidewire},
		{"trigger that reads another setting", with(fires("touch", survey.Update)), survey.SignedIn, update, AsTidewire},
		{"trigger that fires another", with(fires("echo", survey.Insert), fires("protect", survey.Update)), survey.SignedIn, insertAll, Postponed},
		{"trigger that fires a harmless one", with(fires("echo", survey.Insert), fires("touch", survey.Update)), survey.SignedIn, insertAll, AsTidewire},

		{"anonymous insert that sets the column", signedInOnly, survey.Anonymous, insertAll, AsTidewire},
		{"anonymous insert that uses the default", signedInOnly, survey.Anonymous, insertBody, Postponed},

		{"role that can be assumed", granted, survey.SignedIn, insertAll, AsActor},
		{"ungranted column from the server", granted, survey.SignedIn, updateStamped, AsTidewire},
		{"ungranted column from the client", granted, survey.SignedIn, updateForged, AsActor},
		{"ungranted column and a default", granted, survey.SignedIn, insertStamped, AsActor},
		{"ungranted column under a configured role", configured, survey.SignedIn, updateStamped, AsActor},
	} {
		got, finding := c.notes.plan(t).ModeOf("notes", c.role, c.statement)
		if got != c.want || (finding.Fix != "") != (got == Postponed) {
			t.Errorf("%s: mode %d with %+v, want mode %d", c.name, got, finding, c.want)
		}
	}
}

func TestUnplannedEntityIsRejected(t *testing.T) {
	var none *Set
	if got, _ := none.ModeOf("notes", survey.SignedIn, Statement{Command: survey.Delete}); got != Rejected {
		t.Errorf("mode = %d, want Rejected", got)
	}
}
