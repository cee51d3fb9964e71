package cli

import (
	"bufio"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// Each query is asked of a process of its own, whose peak resident memory the kernel reports.
func TestRefusingAResultOf600MBTakesLittleMemory(t *testing.T) {
	if !testenv.Long() {
		testenv.SpeedOnly(t)
	}
	const (
		targetMiB = 200
		tables    = `CREATE TABLE folders (id integer PRIMARY KEY); INSERT INTO folders VALUES (1);
			CREATE TABLE notes (id integer PRIMARY KEY, folder_id integer REFERENCES folders, body text);
			WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1200) INSERT INTO notes SELECT i, 1, %s FROM n`
		declarations = `
entities: [{name: folder, from: folders}, {name: note, from: notes}]
queries:
  - {name: rows, entity: note, guard: public}
  - {name: includes, entity: folder, include: {notes: {many: note, by: folder_id}}, guard: public}
  - {name: value, sql: "SELECT 1 AS id, %s AS body FROM notes", key: [id], guard: public}
`
	)
	for name, open := range map[string]func(*testing.T) string{
		"postgres": func(t *testing.T) string {
			db := newAppDB(t, testenv.Postgres(t), fmt.Sprintf(tables, "repeat('x', 500000)"))
			return db.config(fmt.Sprintf(declarations, "string_agg(body, '')"))
		},
		"sqlite": func(t *testing.T) string {
			path, _ := sqliteFile(t, fmt.Sprintf(tables, "printf('%.*c', 500000, 'x')"))
			return openConfig + "streams: {objects: memory}\ndatabase: sqlite:" + path + fmt.Sprintf(declarations, "zeroblob(count(*) * 500000)")
		},
	} {
		t.Run(name, func(t *testing.T) {
			config := writeConfig(t, open(t))
			for _, query := range []string{"rows", "includes", "value"} {
				peak := peakOfRefusal(t, config, query)
				t.Logf("%s: %d MiB", query, peak)
				if peak > targetMiB {
					t.Errorf("%s took %d MiB, want at most %d", query, peak, targetMiB)
				}
			}
		})
	}
}

func peakOfRefusal(t *testing.T, config, query string) (mib int) {
	cmd := exec.Command(os.Args[0], "serve", "-c", config, "--addr", "127.0.0.1:0")
	cmd.Env = []string{asMain + "=1", "TIDEWIRE_TIMING_DRAIN_WINDOW=0s"}
	cmd.Stderr = t.Output()
	stdout := orPanic(cmd.StdoutPipe())
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	}()
	line, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	server := &running{url: strings.TrimSpace(strings.TrimPrefix(line, "listening on "))}
	if status, body := readQuery(t, server, query, "{}", "{}"); status != http.StatusRequestEntityTooLarge {
		t.Fatalf("%s = %d %.300s, want RESULT_TOO_LARGE", query, status, body)
	}
	_, mib = usageOf(cmd.Process.Pid)
	return mib
}
