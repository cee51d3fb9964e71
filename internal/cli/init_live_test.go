package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestInitLiveWritesTheFirstLevel(t *testing.T) {
	t.Parallel()
	const url = "postgres://app:secret@127.0.0.1/app"
	for name, c := range map[string]struct {
		files, args     []string
		database, lines string
	}{
		"Django":  {[]string{"manage.py", "", "package.json", "", "db.sqlite3", ""}, nil, "sqlite:db.sqlite3", "LiveMiddleware"},
		"Rails":   {[]string{"config/application.rb", ""}, []string{"--database", url}, "${TIDEWIRE_DATABASE}", `gem "tidewire"`},
		"Go":      {[]string{"go.mod", "", ".env", "DATABASE_URL=" + url}, nil, "${DATABASE_URL}", "endpoints.Handler"},
		"Laravel": {[]string{"artisan", "", ".env", "DB_CONNECTION=mysql"}, nil, `""`, "TIDEWIRE_PAGES"},
		"a .env that is a Python environment": {
			[]string{"requirements.txt", "", ".env/pyvenv.cfg", ""},
			[]string{"--database", url},
			"${TIDEWIRE_DATABASE}", "TIDEWIRE_KEY= .env.tidewire",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			for i := 0; i < len(c.files); i += 2 {
				if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, c.files[i])), 0o755); err != nil {
					t.Fatal(err)
				}
			}
			writeFiles(dir, c.files...)
			config := filepath.Join(dir, "tidewire.yaml")
			wantInText(t, mustRun(t, append([]string{"init", "--live", "-c", config}, c.args...)...), c.lines)
			text := fileText(config)
			wantInText(t, text, "database: "+c.database)
			if strings.Contains(text, "secret") || strings.Contains(text, "auth") {
				t.Errorf("the file has a password or a login:\n%s", text)
			}
			if out := mustRun(t, "check", "-c", config); strings.Contains(out, "Not set here") {
				t.Errorf("check misses a variable:\n%s", out)
			}
		})
	}
}
