package cli

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestInitAddsOnlyMissingSecretsToLaravelsEnv(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	const before = "APP_URL=http://localhost:8000\nTIDEWIRE_KEY=my-own-key-0123456789"
	writeFiles(dir, ".env", before, "artisan", "")
	config, env := filepath.Join(dir, "tidewire.yaml"), filepath.Join(dir, ".env")
	mustRun(t, "init", "-c", config, "--print")
	if text := fileText(env); text != before {
		t.Errorf("--print has changed .env:\n%s", text)
	}

	wantInText(t, mustRun(t, "init", "-c", config), "Added TIDEWIRE_SECRET to")
	wantInText(t, fileText(env), before+"\nTIDEWIRE_SECRET=")
	wantInText(t, fileText(config), "ask: connect", "guard: app")
	if exists(filepath.Join(dir, ownEnvFile)) {
		t.Errorf("init has written %s, which Laravel does not read", ownEnvFile)
	}

	writeFiles(dir, ".env", fileText(env)+"DB_CONNECTION=mysql\n")
	writeFiles(dir, "tidewire.yaml", fileText(config)+`entities: [{name: team, from: teams, visible: "FALSE"}]`)
	if out := mustRun(t, "check", "-c", config); strings.Contains(out, "Not set here") {
		t.Errorf("check misses a variable:\n%s", out)
	}
}
