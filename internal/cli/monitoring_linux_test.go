package cli

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

func matchesIn(file, pattern string) (found []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(orPanic(os.ReadFile("../../"+file))), -1) {
		found = append(found, m[1])
	}
	return found
}

// Shows F30.
func TestEachAlertFiresAndIsExplained(t *testing.T) {
	t.Parallel()
	if out, err := exec.Command(testenv.Program(t, "promtool"), "test", "rules", "../../ops/testdata/alerts_test.yaml").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	const name = `(Tidewire[A-Z]\w+)`
	for _, file := range []string{"ops/testdata/alerts_test.yaml", "docs/operations/troubleshooting.md"} {
		if got, want := fmt.Sprint(matchesIn(file, name)), fmt.Sprint(matchesIn("ops/alerts.yaml", name)); got != want {
			t.Errorf("%s has %s, want %s", file, got, want)
		}
	}
}

// Shows F29.
func TestPrometheusHasDataForEveryPanelAndAlert(t *testing.T) {
	t.Parallel()
	program, db := testenv.Program(t, "prometheus"), newAppDB(t, testenv.Postgres(t), memosDDL)
	s := serve(t, openConfig+"cluster: {engine: database}\ndatabase: "+db.url+memosYAML, nil)
	applyMutation(t, s, "add", "k", `{"body":"a"}`)
	watch(t, s, "memos", "private-user", nil).wants(firstMemo)
	writes := 0
	testenv.Eventually(t, "a sampled delivery", func() bool {
		writes++
		applyMutation(t, s, "add", fmt.Sprint(writes), `{"body":"b"}`)
		_, metrics := get(t, s.url+"/metrics")
		return strings.Contains(metrics, `tidewire_delivery_seconds_count{kind="query"}`)
	})
	for _, channel := range []string{"open.private-channel", "private-undeclared"} {
		callAPI(t, "POST", s.url+"/v1/channels/"+channel+"/messages", "backend-key-0123456789", "", `{"data":1}`)
	}
	if _, metrics := get(t, s.url+"/metrics"); strings.Contains(metrics, "private-") {
		t.Error("a label names a user or a channel")
	}

	addr := "127.0.0.1:" + testenv.FreePort(t)
	config := writeConfig(t, sprintf("scrape_configs: [{job_name: tidewire, scrape_interval: 2s, static_configs: [{targets: ['%s']}]}]", strings.TrimPrefix(s.url, "http://")))
	prometheus := exec.CommandContext(t.Context(), program, "--config.file="+config, "--storage.tsdb.path="+t.TempDir(), "--web.listen-address="+addr)
	if err := prometheus.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = prometheus.Wait() })

	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal(orPanic(os.ReadFile("../../ops/dashboard.json")), &dashboard); err != nil {
		t.Fatal(err)
	}
	expressions := matchesIn("ops/alerts.yaml", `expr: (.*) [<>] `) // without their thresholds
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			for _, selector := range regexp.MustCompile(`(tidewire|process)_\w+(\{[^}]*\})?`).FindAllString(target.Expr, -1) {
				if !strings.Contains(selector, `job="$job"`) {
					t.Errorf("%s adds up all jobs", selector)
				}
			}
			expressions = append(expressions, strings.ReplaceAll(target.Expr, "$job", "tidewire"))
		}
	}
	for _, expr := range expressions {
		testenv.Eventually(t, "data for "+expr, func() bool {
			_, body := callAPI(t, "GET", "http://"+addr+"/api/v1/query?query="+url.QueryEscape(expr), "", "", "")
			return strings.Contains(body, `"value"`)
		})
	}
}

// The documented backup runs while messages are published, and a second server opens the copy.
// Shows F37.
func TestBackupUnderLoadHasAllThatWasAcknowledged(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "sqlite3")
	dir := t.TempDir()
	start := func(file string) string {
		return serve(t, openConfig+"  - {pattern: kept, guard: public, history: {size: 10000}}\nstreams: {objects: memory, channels: 'sqlite:"+filepath.Join(dir, file)+"'}", nil).url + "/v1/channels/kept/messages"
	}
	original := start("history.db")
	var acknowledged atomic.Int64
	var done atomic.Bool
	var publisher sync.WaitGroup
	defer publisher.Wait()
	defer done.Store(true)
	publisher.Go(func() {
		for i := 0; i < 1000 && !done.Load(); i++ {
			if code, _ := callAPI(t, "POST", original, "backend-key-0123456789", "", sprintf(`{"data":"m%d"}`, acknowledged.Load())); code == 200 {
				acknowledged.Add(1)
			}
		}
	})
	testenv.Eventually(t, "messages", func() bool { return acknowledged.Load() > 20 })
	before := acknowledged.Load()
	backup := exec.Command("sh", "-c", matchesIn("docs/operations/deploy.md", "`(sqlite3 [^`]*copy.db[^`]*)`")[0])
	backup.Dir = dir
	if out, err := backup.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	done.Store(true)
	_, body := callAPI(t, "GET", start("copy.db")+"?last=1000", "backend-key-0123456789", "", "")
	for i := range before {
		if !strings.Contains(body, sprintf(`"m%d"`, i)) {
			t.Fatalf("message %d of %d is missing: %.300s", i, before, body)
		}
	}
}
