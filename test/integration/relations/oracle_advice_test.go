package relations_test

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// Each generated configuration goes through doctor, which runs all the checks that a server runs
// at its start. None of them may fail or panic, with or without rules that read the clock.
func TestChecksFinishForGeneratedRules(t *testing.T) {
	t.Parallel()
	binary := serverBinary(t)
	run := func(t *testing.T, kind app.Kind, form ruleForm, seed uint64, generate generatorOfRules) {
		of := app.NewDatabase(t, kind)
		tr := &trial{t: t, form: form, db: open(t, of)}
		var queries func() []query.Definition
		tr.workspace, queries = generate(seed, tr.db.Engine())
		tr.db.exec(strings.Join(tr.setup, ";\n"))
		tr.createPolicies()
		config := tr.configuration(of, queries())
		path := filepath.Join(t.TempDir(), "tidewire.yaml")
		check(t, os.WriteFile(path, config, 0o600))
		// An unfinished check makes doctor fail, unless it concerns only the indexes of a query.
		out, err := exec.CommandContext(t.Context(), binary, "doctor", "--verbose", "-c", path).CombinedOutput()
		if err != nil || strings.Contains(string(out), "unfinished check") {
			t.Errorf("doctor: %v\n%s\n%s\n%s", err, out, config, tr.policies)
		}
	}
	generators := map[string]generatorOfRules{
		"workspace": generateWorkspace, "tenant": generateTenant,
		"timed workspace": withClocks(generateWorkspace), "timed tenant": withClocks(generateTenant),
	}
	first := testenv.Seed(t)
	for seed := first; seed < first+testenv.Size[uint64](1, 12); seed++ {
		for name, generate := range generators {
			t.Run(fmt.Sprint(name, "/seed=", seed, "/sqlite"), func(t *testing.T) { run(t, app.SQLite, handWritten, seed, generate) })
			for _, form := range []ruleForm{handWritten, translated, evaluated} {
				t.Run(fmt.Sprint(name, "/seed=", seed, "/", form), func(t *testing.T) { run(t, app.Postgres, form, seed, generate) })
			}
		}
	}
}

// serverBinary returns the program that the stage has built, or else builds it.
func serverBinary(t *testing.T) string {
	compiler := testenv.Program(t, "go")
	built := filepath.Join(os.Getenv("TIDEWIRE_TEST_RUN_DIR"), "tidewire")
	if _, err := os.Stat(built); err == nil {
		return built
	}
	binary := filepath.Join(t.TempDir(), "tidewire")
	if out, err := exec.Command(compiler, "build", "-o", binary, "../../../cmd/tidewire").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return binary
}

// randomSlips are the findings that a generated rule may have, and that would refuse it.
var randomSlips = []string{
	"RULE_WITHOUT_PARENTHESES", "SUBQUERY_UNFILTERED", "RULE_WRONG_TABLE", "RULE_WITHOUT_JOIN", "CONDITION_SUSPECT", "HIDDEN_DATA_LEAK",
}

// configuration returns the file that declares the trial's entities and some queries.
func (tr *trial) configuration(db *app.Database, queries []query.Definition) []byte {
	file := object{"database": "sqlite:" + db.Source, "streams": object{"objects": "memory"}, "auth": object{"anonymous": true}}
	if db.Kind == app.Postgres {
		file["database"] = db.Source
	}
	if tr.form != handWritten {
		file["postgres"] = object{"row_security": object{"role": clientRole.Role, "settings": clientRole.Settings}}
	}
	var entities, declared []object
	for _, table := range slices.Concat(entityTables, junctionTables) {
		e := tr.entity(table)
		if e.Visible == "" && !e.RowSecurity {
			e.Visible = "TRUE"
		}
		entities = append(entities, setKeys(object{
			"name": e.Name, "from": e.From, "visible": e.Visible, "row_security": e.RowSecurity, "evaluate_policies": e.EvaluatePolicies,
			"accept": randomSlips,
		}))
	}
	for _, def := range queries {
		declared = append(declared, setKeys(object{
			"name": def.Name, "entity": def.Entity, "guard": "authenticated", "where": def.Where, "every": def.Every,
			"order": def.Order, "limit": def.Limit, "page": def.Page, "columns": def.Columns, "include": includeKeys(def.Include),
			"group": def.Group, "values": def.Values, "accept": randomSlips,
		}))
	}
	file["entities"] = entities
	file["queries"] = declared
	return must(yaml.Marshal(file))
}

// includeKeys returns includes as a configuration spells them.
func includeKeys(includes map[string]query.Include) object {
	all := object{}
	for name, inc := range includes {
		keys := object{
			"one": inc.One, "many": inc.Many, "count": inc.Count, "sum": inc.Sum, "min": inc.Min, "max": inc.Max, "through": inc.Through,
			"where": inc.Where, "order": inc.Order, "limit": inc.Limit, "columns": inc.Columns, "include": includeKeys(inc.Include),
		}
		if inc.By != "" {
			keys["by"] = inc.By
		} else if inc.On != nil {
			keys["by"] = inc.On
		}
		all[name] = setKeys(keys)
	}
	return all
}

// setKeys returns only the keys that are set, since a configuration rejects an empty rule.
func setKeys(keys object) object {
	maps.DeleteFunc(keys, func(_ string, value any) bool { return reflect.ValueOf(value).IsZero() })
	return keys
}
