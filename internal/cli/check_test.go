package cli

import (
	"strings"
	"testing"
)

// Shows F16.
func TestCheckNeedsNoNetworkOrSecrets(t *testing.T) {
	t.Parallel()
	url, reached := silent(t)
	_, host, _ := strings.Cut(url, "://")
	store := t.TempDir() + "/history.db"
	out := mustRun(t, "check", "-c", writeConfig(t, `
database: postgres://`+host+`/db
auth: {jwt: {jwks_url: "http://`+host+`", audience: app}}
streams: {channels: "sqlite:`+store+`"}
backend_keys: [{name: a, key_env: KEY_A}, {name: b, key: "${KEY_B}"}]
entities: [{name: e, from: t, visible: owner = $actor.id}]`))
	wantInText(t, out, "is valid", "KEY_A, KEY_B")
	select {
	case <-reached:
		t.Error("check opened a connection")
	default:
	}
	if exists(store) {
		t.Error("check created a store")
	}
}

func TestCheckFindsMistakes(t *testing.T) {
	t.Parallel()
	for yaml, want := range map[string]string{
		"entities: [{name: e, from: t, visible: a = = 1}]":                 "visible at 5",
		"entities: [{name: e, from: t, visble: a}]":                        "did you mean",
		"queries: [{name: q, from: t, visible: a, guard: actor.idd == 1}]": "guard",
		"mutations: [{name: m, entity: e, delete: true, guard: public}]":   `no entity "e"`,
		"env_file: " + file(t, ".env", "not a variable!\nSECRET=hunter2"):  "NAME=value",
	} {
		_, _, err := tw(t, nil, "check", "-c", writeConfig(t, yaml))
		if wantConfigError(t, err, want); strings.Contains(sprint(err), "hunter2") {
			t.Errorf("a secret in %v", err)
		}
	}
}
