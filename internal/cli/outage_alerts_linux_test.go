package cli

import (
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// monitor is a Prometheus with the shipped rules. Each node is the only target of its job unless
// the test says otherwise.
type monitor struct {
	t         *testing.T
	url, file string
}

// startMonitor shortens the durations of the rules, and changes nothing else.
func startMonitor(t *testing.T, jobs map[string][]reloadable) monitor {
	dir := t.TempDir()
	m := monitor{t: t, url: "127.0.0.1:" + testenv.FreePort(t), file: filepath.Join(dir, "targets.json")}
	m.discover(jobs)
	rules := regexp.MustCompile(`for: \w+`).ReplaceAllString(string(orPanic(os.ReadFile("../../ops/alerts.yaml"))), "for: 1s")
	rules = strings.NewReplacer("_away_seconds > 10", "_away_seconds > 1", "_age_seconds > 21600", "_age_seconds > 10").Replace(rules)
	config := sprintf(`
global: {scrape_interval: 1s, evaluation_interval: 500ms}
rule_files: [%q]
scrape_configs: [{job_name: all, file_sd_configs: [{files: [%q], refresh_interval: 1s}]}]
`, file(t, "alerts.yaml", rules), m.file)
	prometheus := exec.CommandContext(t.Context(), testenv.Program(t, "prometheus"),
		"--config.file="+file(t, "prometheus.yaml", config), "--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+m.url)
	if err := prometheus.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = prometheus.Wait() })
	return m
}

// discover replaces what service discovery knows.
func (m monitor) discover(jobs map[string][]reloadable) {
	var groups []any
	for job, nodes := range jobs {
		for _, n := range nodes {
			groups = append(groups, map[string]any{"targets": []string{strings.TrimPrefix(n.url, "http://")}, "labels": map[string]string{"job": job}})
		}
	}
	orPanic(0, os.WriteFile(m.file+".next", orPanic(json.Marshal(groups)), 0o600))
	orPanic(0, os.Rename(m.file+".next", m.file))
}

// await waits until an expression has a result.
func (m monitor) await(expr string) {
	m.t.Helper()
	testenv.Eventually(m.t, expr, func() bool {
		resp, err := http.Get("http://" + m.url + "/api/v1/query?query=" + url.QueryEscape(expr))
		if err != nil {
			return false // Prometheus is still starting.
		}
		defer func() { _ = resp.Body.Close() }()
		body, _ := io.ReadAll(resp.Body)
		return strings.Contains(string(body), `"value"`)
	})
}

func linkTo(t *testing.T, server string) *testenv.Proxy {
	return testenv.NewProxy(t, server, testenv.ProxyOptions{})
}

// breakDown ends the connections of a link, and lets no new one through.
func breakDown(t *testing.T, link *testenv.Proxy) {
	link.Redirect("127.0.0.1:" + testenv.FreePort(t))
	link.Cut()
}

// All outages happen at once, each to nodes of its own, so that their waits overlap.
// Shows F30.
func TestEachOutageFiresAnAlertAndTheConsoleNamesItsCause(t *testing.T) {
	testenv.Program(t, "prometheus")
	t.Parallel()
	node := func(settings string) reloadable {
		t.Helper()
		base := strings.Replace(reloadYAML, "PORT", testenv.FreePort(t), 1)
		if strings.Contains(settings, "auth:") {
			base = strings.Replace(base, "auth: {anonymous: true}", "", 1)
		}
		if !strings.Contains(settings, "cluster:") {
			base += "streams: {objects: memory}\n"
		}
		return serveYAML(t, base+settings+"\n")
	}
	const queries = "\nqueries: [{name: docs, from: docs, guard: public}]"
	blockedDB, block := outageDB(t)
	db, _ := outageDB(t)
	feed, database := linkTo(t, db.url), linkTo(t, db.url)
	engineURL := "redis://" + testenv.Redis(t).Addr
	engine := linkTo(t, engineURL)
	cluster := func(prefix, url string) string { return sprintf("cluster: {prefix: %s, engine: %q}", prefix, url) }

	var emptied atomic.Bool
	key := base64.RawURLEncoding.EncodeToString(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)).Public().(ed25519.PublicKey))
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		keys := `{"kty":"OKP","crv":"Ed25519","kid":"1","x":"` + key + `"}`
		if r.URL.Path == "/emptied" && emptied.Load() {
			keys = ""
		}
		_, _ = io.WriteString(w, `{"keys":[`+keys+`]}`)
	}))
	t.Cleanup(provider.Close)
	toProvider := linkTo(t, provider.URL)
	issuer := func(url string) string {
		return sprintf("auth: {jwt: {jwks_url: %q, issuer: provider, audience: app}}", url)
	}
	deadBackend := "http://127.0.0.1:" + testenv.FreePort(t)

	jobs := map[string][]reloadable{
		"feed":     {node(sprintf("database: %q\npostgres: {replication_url: %q}", db.url, feed.URL) + queries)},
		"slot":     {node(sprintf("database: %q", blockedDB.url) + queries)},
		"database": {node(sprintf("database: %q", database.URL) + queries)},
		"engine":   {node(cluster("cut", engine.URL))},
		"survivor": {node(cluster("gone", engineURL))},
		"tidewire": {node("name: lost\n" + cluster("gone", engine.URL))},
		"config":   {node(cluster("config", engineURL)), node(cluster("config", engineURL))},
		"backend":  {node(sprintf("app: {url: %q, secret: secret-0123456789, ask: [connect]}", deadBackend))},
		"provider": {node(issuer(toProvider.URL))},
		"emptied":  {node(issuer(provider.URL + "/emptied"))},
	}
	m := startMonitor(t, jobs)
	for _, nodes := range jobs {
		for _, n := range nodes {
			n.awaitResponse("/readyz", `"ready"`)
		}
	}
	jobs["survivor"][0].awaitResponse("/v1/nodes", `"lost-`)
	// The shortened limit for the age of keys is also reached without an outage.
	m.await(sprintf(`count(up == 1) == %d unless on () ALERTS{alertname=~"Tidewire(%s)"}`,
		len(jobs)+1, "QueriesStale|ClusterEngineUnavailable|NodeAway|Missing|ConfigDiffers|AppUnavailable|KeysUnavailable"))

	breakDown(t, engine)
	delete(jobs, "tidewire")
	m.discover(jobs)
	breakDown(t, feed)
	breakDown(t, database)
	pid, _ := block()
	blockedDB.super("SELECT pg_terminate_backend(pid) FROM pg_stat_replication")
	jobs["config"][0].edit("pattern: a", "pattern: b")
	breakDown(t, toProvider)
	emptied.Store(true)
	for _, job := range []string{"config", "provider", "emptied"} { // A reload also fetches the keys.
		jobs[job][0].want(reloadKey, "POST /v1/config/reload", http.StatusOK)
	}
	testenv.Eventually(t, "users have failed to sign in", func() bool {
		r := orPanic(http.NewRequestWithContext(t.Context(), http.MethodGet, jobs["backend"][0].url+"/v1/channels/a/events", nil))
		r.Header.Set("Cookie", "session=1")
		_ = orPanic(http.DefaultClient.Do(r)).Body.Close()
		_, metrics := get(t, jobs["backend"][0].url+"/metrics")
		return strings.Contains(metrics, "\ntidewire_app_unavailable 1")
	})

	for _, outage := range []struct {
		job, alert string
		finding    []string
	}{
		{"backend", "TidewireAppUnavailable", []string{"APP_UNAVAILABLE"}},
		{"config", "TidewireConfigDiffers", []string{"CONFIG_DIFFERS"}},
		{"provider", "TidewireKeysUnavailable", []string{"KEYS_UNAVAILABLE", "auth.jwt"}},
		{"provider", "TidewireKeysOld", []string{"KEYS_UNAVAILABLE", "cached keys"}},
		{"emptied", "TidewireKeysUnavailable", []string{"KEYS_UNAVAILABLE", "signing key"}},
		{"feed", "TidewireQueriesStale", []string{"FEED_DOWN"}},
		{"slot", "TidewireQueriesStale", []string{"FEED_BLOCKED", "process " + pid}},
		{"database", "TidewireQueriesStale", []string{"DATABASE_UNREACHABLE"}},
		{"engine", "TidewireClusterEngineUnavailable", []string{"ENGINE_UNREACHABLE"}},
		{"survivor", "TidewireNodeAway", []string{"NODE_AWAY", "Node lost-"}},
	} {
		m.await(sprintf(`ALERTS{alertstate="firing", alertname=%q, job=%q}`, outage.alert, outage.job))
		jobs[outage.job][0].awaitResponse("/v1/findings", outage.finding...)
	}
	m.await(`ALERTS{alertstate="firing", alertname="TidewireMissing"}`)
}
