package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/units"
	"github.com/tidewire/tidewire/internal/db/dburl"
)

func isSize(key string) bool { return strings.HasSuffix(key, "bytes") }

// coerce converts the alternative spellings of a setting to its type t, and drops x- keys. It
// changes mappings and lists in place, and leaves what it does not recognize to checkKeys.
func coerce(at string, value any, t reflect.Type) (_ any, err error) {
	switch v := value.(type) {
	case map[string]any:
		if t.Kind() != reflect.Struct {
			break
		}
		fields := KeysOf(t)
		for _, name := range slices.Sorted(maps.Keys(v)) {
			if strings.HasPrefix(name, "x-") {
				delete(v, name)
			} else if fields[name] != nil && err == nil {
				v[name], err = coerce(JoinKey(at, name), v[name], fields[name])
			}
		}
	case []any:
		for i := 0; i < len(v) && t.Kind() == reflect.Slice && err == nil; i++ {
			v[i], err = coerce(fmt.Sprintf("%s[%d]", at, i), v[i], t.Elem())
		}
	case int:
		if at == "addr" {
			return strconv.Itoa(v), nil
		}
	case string:
		return coerceText(at, v, t)
	}
	return value, err
}

func coerceText(at, text string, t reflect.Type) (any, error) {
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[time.Duration]():
	case isSize(at):
		n, err := units.Bytes(text)
		if err != nil {
			return nil, Errorf("%s: %v", at, err)
		}
		return n, nil
	case kind == reflect.Int, kind == reflect.Int64:
		if n, err := strconv.Atoi(text); err == nil {
			return n, nil
		}
	case kind == reflect.Bool && (text == "true" || text == "false"):
		return text == "true", nil
	case kind == reflect.Slice && t.Elem().Kind() == reflect.String && text != "":
		return []any{text}, nil
	}
	return text, nil
}

var loopback = regexp.MustCompile(`^(localhost|127\.0\.0\.1|\[::1\])(:|/|$)`)

// quotedName matches a schema or a table in SQL's quotes. Names are exact without them.
var quotedName = regexp.MustCompile(`"([^".]+)"`)

// normalize gives values from any source their canonical spelling.
func (c *Config) normalize() {
	if _, err := strconv.ParseUint(c.Addr, 10, 16); err == nil {
		c.Addr = ":" + c.Addr
	}
	c.Log.Level, c.Log.Format = strings.ToLower(c.Log.Level), strings.ToLower(c.Log.Format)
	if c.Log.Level == "warning" {
		c.Log.Level = "warn"
	}
	for i := range c.Entities {
		c.Entities[i].From = quotedName.ReplaceAllString(c.Entities[i].From, "$1")
	}
	for i := range c.Queries {
		c.Queries[i].From = quotedName.ReplaceAllString(c.Queries[i].From, "$1")
	}
	for i, origin := range c.AllowedOrigins {
		switch {
		case loopback.MatchString(origin):
			c.AllowedOrigins[i] = "http://" + origin
		case strings.Contains(origin, ".") && !strings.Contains(origin, "://"):
			c.AllowedOrigins[i] = "https://" + origin
		}
	}
	// Browsers omit a default port from Origin. Other clients may send it, so both forms count.
	for _, origin := range c.AllowedOrigins {
		short := defaultPort.ReplaceAllString(origin, "$1$2")
		if !slices.Contains(c.AllowedOrigins, short) {
			c.AllowedOrigins = append(c.AllowedOrigins, short)
		}
	}
}

var defaultPort = regexp.MustCompile(`(?i)^(?:(https://.+):443|(http://.+):80)/?$`)

// resolveDatabase falls back to DATABASE_URL and then to Laravel's variables, and translates the
// URLs of other tools.
func (c *Config) resolveDatabase(getenv func(string) string) error {
	if c.Database == "" && (len(c.Entities)+len(c.Queries) > 0 || c.WritesDatabase()) {
		url := getenv("DATABASE_URL")
		if url != "" && !dburl.IsPostgres(url) && !dburl.IsMySQL(url) && dburl.SQLite(url) == nil {
			return Errorf("DATABASE_URL is not a direct PostgreSQL, MySQL or SQLite URL: set database to postgres://…, mysql://… or sqlite:FILE")
		}
		if url == "" || url == PlaceholderURL {
			url = cmp.Or(LaravelURL(getenv), url)
		}
		c.Database = Secret(url)
	}
	if paths := dburl.SQLite(string(c.Database)); paths != nil {
		found := slices.IndexFunc(paths, func(path string) bool {
			_, err := os.Stat(path)
			return !errors.Is(err, fs.ErrNotExist)
		})
		c.Database = Secret("sqlite:" + paths[max(found, 0)])
		return nil
	}
	c.Database = Secret(dburl.Postgres(string(c.Database)))
	c.Cluster.Engine = Secret(dburl.Postgres(string(c.Cluster.Engine)))
	schema := dburl.Schema(string(c.Database))
	qualify := func(table *string) {
		if schema != "" && schema != "public" && *table != "" && !strings.Contains(*table, ".") {
			*table = schema + "." + *table
		}
	}
	for i := range c.Entities {
		qualify(&c.Entities[i].From)
	}
	for i := range c.Queries {
		qualify(&c.Queries[i].From)
	}
	return nil
}
