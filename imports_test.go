package tidewire_test

import (
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/tidewire/tidewire"

// rules says which packages of this module each may import. Imports point one way; only
// cmd/tidewire imports everything.
var rules = map[string][]string{
	// Deprecated import paths.
	"feed":          {"live/feed", "live/row"},
	"feed/feedtest": {"live/feed/feedtest"},
	"query":         {"live/query", "live/row"},
	"row":           {"live/row"},
	"postgres":      {"storage/postgres"},
	"sqlite":        {"storage/sqlite"},

	"wire":                            {"internal/exact"},
	"hub":                             {"internal/barrier"},
	"internal/barrier":                {},
	"node/internal/memberdata":        {},
	"auth":                            {"internal/backoff"},
	"internal/attach":                 {},
	"internal/db/rowcheck":            {},
	"internal/node/rowguard":          {"internal/attach", "internal/barrier", "internal/budget", "internal/ratelog", "internal/db/rowcheck", "live/query", "node/access", "wire"},
	"client/durable":                  {"internal/backoff", "wire"},
	"internal/node/visit":             {"internal/node/rowguard", "node/access"},
	"internal/node/documents/yupdate": {},
	"internal/db/feedtap":             {"internal/db/rowcheck", "live/feed", "live/row"},
	"internal/node/documents":         {"hub", "internal/barrier", "internal/budget", "internal/db/feedtap", "internal/ratelog", "internal/node/rowguard", "internal/db/sqlinfo", "internal/db/sqltext", "internal/db/timeformat", "internal/node/documents/yupdate", "live/feed", "live/query", "live/row", "live/write", "mutation", "node/access", "stream", "wire"},
	"internal/node/durable":           {"internal/ratelog", "internal/node/rowguard", "internal/node/visit", "node/access", "node/rest", "stream", "wire"},
	"internal/backoff":                {},
	"internal/ratelog":                {},
	"internal/forwarded":              {},
	"internal/units":                  {},
	"internal/db/dburl":               {},
	"internal/dial":                   {},
	"internal/rowedit":                {},
	"internal/exact":                  {},
	"client/internal/journal":         {},
	"internal/budget":                 {},
	"internal/load":                   {},
	"presence":                        {"wire"},
	"stream":                          {},
	"stream/streamtest":               {"stream", "internal/testenv"},
	"mutation":                        {"wire", "internal/exact"},
	"mutation/mutationtest":           {"mutation", "wire"},
	"internal/db/sqlinfo":             {"live/row"},
	"internal/db/advise":              {"internal/db/sqltext", "internal/db/sqlinfo", "live/feed", "live/query", "live/row"},
	"internal/db/sqltx":               {"live/feed", "live/row"},
	"internal/db/exposure":            {"live/row"},
	"storage/sqlite":                  {"internal/db/sqltext", "internal/db/survey", "internal/db/sqlinfo", "internal/db/sqltx", "stream", "live/feed", "live/row", "mutation", "wire"},
	"object":                          {"stream"},
	"ackbus":                          {"wire"},
	"live/row":                        {},
	"live/query":                      {"live/internal/plans", "live/internal/tally", "internal/db/sqltext", "internal/db/sqlinfo", "live/row", "internal/claims", "internal/db/timeformat"},
	"internal/db/sqltext":             {"internal/claims", "live/row"},
	"internal/db/timeformat":          {"live/row"},
	"live/internal/batch":             {"live/feed", "live/query", "live/row"},
	"live/internal/plans":             {"internal/attach", "live/row"},
	"live/internal/gate":              {"live/internal/depend", "live/internal/plans", "live/feed", "live/query", "live/row"},
	"live/internal/layout":            {"live/row"},
	"live/internal/oldrows":           {"internal/db/sqlinfo", "internal/db/sqltext", "live/internal/layout", "live/feed", "live/row"},
	"live/internal/tally":             {"live/row"},
	"live/internal/nest":              {"live/internal/plans", "live/internal/layout", "live/internal/oldrows", "live/internal/oldrows", "live/internal/tally", "live/internal/batch", "live/internal/depend", "live/feed", "live/query", "live/row"},
	"live/internal/depend":            {"live/internal/oldrows", "live/internal/batch", "live/internal/layout", "internal/db/sqlinfo", "live/feed", "live/query", "live/row"},
	"live":                            {"internal/db/feedtap", "internal/db/rlsplan", "internal/db/sqlrole", "internal/db/sqltx", "live/internal/secure", "internal/attach", "internal/db/rowcheck", "internal/rowedit", "live/internal/gate", "live/internal/plans", "live/internal/oldrows", "live/internal/tally", "internal/db/sqltext", "live/internal/batch", "live/internal/layout", "internal/db/sqlinfo", "live/internal/depend", "live/internal/nest", "live/feed", "live/query", "live/row"},
	"live/feed":                       {"live/row"},
	"live/write":                      {"internal/db/rlsplan", "internal/db/sqlrole", "live/internal/secure", "internal/db/sqltext", "internal/rejection", "internal/claims", "internal/db/sqltx", "internal/db/timeformat", "live", "live/feed", "live/query", "live/row", "mutation", "wire"},
	"storage/postgres":                {"internal/db/sqlrole", "internal/db/sqltext", "internal/db/survey", "internal/db/sqlinfo", "internal/db/dburl", "internal/db/sqltx", "live/feed", "live/row", "internal/backoff", "internal/dial", "mutation", "wire", "stream"},
	"storage/postgres/pglog":          {"internal/db/dburl", "stream", "internal/backoff", "internal/dial"},
	"storage/redis":                   {"stream", "internal/backoff", "internal/dial"},
	"storage/nats":                    {"stream", "internal/backoff"},
	"live/feed/feedtest":              {"live/feed", "live/row", "internal/testenv"},
	"internal/testenv":                {},
	"ws":                              {"hub", "auth", "internal/backoff", "internal/budget", "internal/exact"},
	"ws/bridge":                       {"ws", "internal/backoff"},
	"ws/bridge/bridgetest":            {"ws", "ws/bridge", "internal/testenv"},
	"ws/redisbridge":                  {"ws", "ws/bridge"},
	"ws/natsbridge":                   {"ws", "ws/bridge"},
	"client":                          {"internal/rowedit", "wire", "presence", "internal/backoff", "internal/claims", "internal/fault", "internal/nested", "client/internal/journal", "live/row"},
	"node/access":                     {"internal/rejection", "internal/latency", "internal/ratelog", "auth", "hub", "wire", "internal/budget"},
	"node/rest":                       {"wire", "internal/exact"},
	"node/dialect":                    {"hub", "wire"},
	"node/native":                     {"node/dialect", "wire"},
	"node/gows":                       {"node/dialect", "wire", "ws", "internal/exact"},
	"node/source":                     {"node/access", "node/dialect", "hub", "wire"},
	"node/channels":                   {"internal/attach", "internal/node/rowguard", "internal/barrier", "internal/rejection", "internal/node/webhooks", "node/internal/memberdata", "internal/latency", "node/source", "node/access", "node/dialect", "node/rest", "hub", "wire", "stream", "presence", "internal/budget"},
	"node/queries":                    {"internal/attach", "internal/db/rowcheck", "internal/ratelog", "internal/latency", "internal/claims", "node/source", "node/access", "node/dialect", "node/rest", "hub", "wire", "live", "live/feed", "live/query"},
	"node/objects":                    {"internal/node/visit", "internal/attach", "internal/node/rowguard", "internal/barrier", "node/access", "node/rest", "auth", "wire", "stream", "object", "internal/budget"},
	"node/mutations":                  {"internal/db/sqlinfo", "internal/db/sqltext", "internal/latency", "internal/db/exposure", "internal/claims", "internal/fault", "internal/nested", "node/access", "node/rest", "wire", "mutation", "live", "live/feed", "live/query", "live/write", "internal/budget"},
	"internal/claims":                 {},
	"internal/nested":                 {},
	"internal/fault":                  {},
	"node/app":                        {"internal/node/webhooks", "node/internal/memberdata", "auth", "internal/ratelog", "internal/units", "node/access", "node/channels", "internal/fault", "mutation", "wire"},
	"internal/node/sse":               {"auth", "hub", "node/access", "node/dialect", "node/native", "node/rest", "node/session", "wire"},
	"internal/consolelink":            {},
	"internal/node/admin":             {"internal/node/documents", "internal/node/webhooks", "live/feed", "internal/consolelink", "stream", "internal/rejection", "auth", "hub", "internal/db/advise", "mutation", "node/access", "node/cluster", "node/dialect", "node/mutations", "node/queries", "node/rest", "node/session", "wire"},
	"internal/rejection":              {},
	"cmd/tidewire/internal/adminui":   {},
	"node/cluster":                    {"internal/barrier", "stream", "wire"},
	"node/session":                    {"internal/rejection", "internal/node/webhooks", "internal/backoff", "internal/claims", "node/source", "node/access", "node/dialect", "hub", "wire", "internal/budget"},
	"internal/node/webhooks":          {"internal/backoff", "internal/ratelog", "stream"},
	"internal/latency":                {},
	"": {
		"internal/node/documents", "internal/db/feedtap", "internal/node/durable", "internal/db/rlsplan", "internal/attach", "internal/node/rowguard", "internal/node/webhooks", "internal/node/admin", "internal/barrier", "internal/rejection", "internal/node/sse",
		"internal/latency",
		"internal/claims", "internal/forwarded", "internal/ratelog", "node/session", "node/channels", "node/queries", "node/objects", "node/mutations", "node/native", "node/gows", "node/source", "node/dialect", "node/rest",
		"node/access", "node/cluster", "internal/budget", "hub", "wire", "auth", "stream", "object", "live", "live/feed", "live/query", "live/write",
	},
	"cmd/tidewire/internal/celrules": {"internal/db/sqltext", "", "internal/claims", "internal/rejection", "wire", "auth", "live", "live/row", "node/access"},
	"cmd/tidewire/internal/config":   {"internal/node/documents", "internal/db/sqlrole", "internal/claims", "internal/db/dburl", "internal/forwarded", "internal/units", "", "live/query", "live/row", "object", "storage/nats", "storage/postgres", "storage/postgres/pglog", "storage/redis", "stream", "wire"},
	"cmd/tidewire/internal/server": {
		"internal/node/documents", "internal/attach", "internal/node/rowguard", "internal/node/webhooks", "internal/db/sqltext", "internal/node/admin", "cmd/tidewire/internal/adminui", "internal/consolelink",
		"internal/db/dburl", "internal/db/timeformat", "internal/rejection",
		"internal/db/sqlinfo", "internal/forwarded", "node/rest", "", "auth", "console", "hub", "internal/backoff", "cmd/tidewire/internal/accesslint", "cmd/tidewire/internal/celrules", "internal/claims", "cmd/tidewire/internal/config", "live", "live/feed", "live/query", "live/row", "live/write",
		"node/access", "node/app", "object", "storage/nats", "storage/postgres", "storage/postgres/pglog", "storage/redis", "storage/sqlite", "stream", "wire",
	},
	"internal/db/survey":               {"live/row"},
	"internal/db/rls":                  {"internal/db/sqltext", "internal/claims", "internal/db/survey", "live/query", "live/row"},
	"internal/db/sqlrole":              {"internal/claims", "internal/db/sqltx", "internal/db/survey", "live/feed", "live/row"},
	"internal/db/rlsplan":              {"internal/db/rls", "internal/db/sqlrole", "internal/db/sqltext", "internal/db/survey", "live/feed", "live/query", "live/row"},
	"live/internal/secure":             {"internal/db/rlsplan", "internal/db/sqlrole", "internal/db/survey", "live/internal/plans", "live/feed", "live/query", "live/row"},
	"cmd/tidewire/internal/accesslint": {"cmd/tidewire/internal/celrules", "internal/db/sqltext", "cmd/tidewire/internal/config"},
	"cmd/tidewire/internal/scaffold":   {"wire", "internal/db/rls", "internal/db/rlsplan", "internal/db/sqlrole", "internal/db/survey", "internal/db/timeformat", "live/query", "live/row"},
	"cmd/tidewire/internal/typegen":    {"cmd/tidewire/internal/config", "cmd/tidewire/internal/server", "internal/db/exposure", "live", "live/feed", "live/query", "live/row", "live/write", "storage/sqlite"},
	"cmd/tidewire/internal/doctor": {
		"internal/node/documents", "", "internal/db/rlsplan", "internal/db/sqlrole", "internal/db/sqltext", "live/feed", "internal/node/webhooks", "cmd/tidewire/internal/accesslint", "cmd/tidewire/internal/config", "cmd/tidewire/internal/scaffold", "cmd/tidewire/internal/server",
		"internal/db/advise", "internal/claims", "internal/db/rls", "internal/db/survey", "live/query", "live/row", "storage/postgres", "storage/sqlite",
	},
	"cmd/tidewire/internal/admintest": {},
	"console":                         {},
	"console/snippets":                {},
	"demo":                            {"", "auth", "stream", "storage/sqlite", "live/query", "live/row", "internal/exact"},
}

// pure packages stay on the standard library.
var pure = []string{"internal/db/sqltext", "internal/rejection", "internal/db/sqlinfo", "internal/db/sqltx", "internal/claims", "internal/exact", "wire", "presence", "stream", "mutation", "ackbus", "live/row", "live/query", "live/feed", "live/write", "live", "internal/backoff", "internal/budget", "internal/dial"}

// drivers are known to cmd/tidewire, and to the packages that are about them.
var drivers = map[string][]string{
	"github.com/alecthomas/kong":    nil,
	"github.com/knadh/koanf":        {"cmd/tidewire/internal/config"},
	"cel.dev/cel-go":                {"cmd/tidewire/internal/celrules", "cmd/tidewire/internal/server"},
	"github.com/ncruces/go-sqlite3": {"storage/sqlite"},
	"github.com/jackc/pgx":          {"storage/postgres", "storage/postgres/pglog", "cmd/tidewire/internal/config", "cmd/tidewire/internal/doctor", "cmd/tidewire/internal/typegen"},
	"github.com/redis/rueidis":      {"storage/redis", "ws/redisbridge"},
	"github.com/nats-io/nats.go":    {"storage/nats", "ws/natsbridge"},
}

func TestImportsPointOneWay(t *testing.T) {
	t.Parallel()
	err := filepath.WalkDir(".", func(file string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if name := d.Name(); name == "bench" || name == "scripts" || name == "node_modules" || name == "testdata" || strings.HasPrefix(name, ".") && name != "." {
				return filepath.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
			return nil
		}
		pkg := path.Dir(filepath.ToSlash(file))
		if pkg == "." {
			pkg = ""
		}
		if pkg == "cmd/tidewire" || strings.HasPrefix(pkg, "examples/") || strings.HasPrefix(pkg, "e2e") {
			return nil
		}
		allowed, known := rules[pkg]
		if !known {
			t.Errorf("%s: no import rule for package %q", file, pkg)
			return nil
		}
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		for _, spec := range f.Imports {
			imported := strings.Trim(spec.Path.Value, `"`)
			if rest, ours := strings.CutPrefix(imported, module); ours {
				if rest = strings.TrimPrefix(rest, "/"); !slices.Contains(allowed, rest) {
					t.Errorf("%s: package %q may not import %q", file, pkg, rest)
				}
				continue
			}
			if slices.Contains(pure, pkg) && strings.Contains(strings.Split(imported, "/")[0], ".") {
				t.Errorf("%s: a pure package imports %s", file, imported)
			}
			for driver, owners := range drivers {
				if strings.HasPrefix(imported, driver) && !slices.Contains(owners, pkg) {
					t.Errorf("%s: only cmd/tidewire and %q may import %s", file, owners, imported)
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
