package config

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/units"
	"github.com/tidewire/tidewire/internal/node/declared"
)

// checkKeys reports the first key of a mapping that the struct does not have.
func checkKeys(path string, m map[string]any, t reflect.Type) error {
	fields := KeysOf(t)
	names := make([]string, 0, len(m))
	for name := range m {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		field, ok := fields[name]
		at := JoinKey(path, name)
		if !ok {
			return Errorf("unknown key %s%s", at, suggestion(path, name, fields))
		}
		if err := checkValue(at, m[name], field); err != nil {
			return err
		}
	}
	return nil
}

func checkValue(at string, value any, t reflect.Type) error {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t == reflect.TypeFor[declared.RowGuard]() {
		if err := checkRowGuardValue(at, value); err != nil {
			return err
		}
	}
	switch v := value.(type) {
	case map[string]any:
		switch t.Kind() {
		case reflect.Struct:
			return checkKeys(at, v, t)
		case reflect.Map, reflect.Interface: // any names, and any values except for declarations
			for _, name := range slices.Sorted(maps.Keys(v)) {
				if t.Kind() == reflect.Map && t.Elem().Kind() == reflect.Struct {
					if err := checkValue(JoinKey(at, name), v[name], t.Elem()); err != nil {
						return err
					}
				}
			}
			return nil
		}
		return Errorf("%s is a mapping, want %s", at, kindName(t))
	case []any:
		if t.Kind() == reflect.Interface {
			return nil
		}
		if t.Kind() != reflect.Slice {
			return Errorf("%s is a list, want %s", at, kindName(t))
		}
		for i, e := range v {
			if err := checkValue(at+"["+strconv.Itoa(i)+"]", e, t.Elem()); err != nil {
				return err
			}
		}
	case nil: // a key without a value changes nothing
	default:
		if _, ok := value.(string); !ok && t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.String {
			t = t.Elem() // A single string would stand for the list.
		}
		if t.Kind() == reflect.Struct || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
			return Errorf("%s is a single value, want %s", at, kindName(t))
		}
		if _, ok := value.(bool); !ok && t.Kind() == reflect.Bool { // yes and on are texts
			return Errorf("%s is %v, want true or false", at, value)
		}
		if _, ok := value.(string); !ok && at == "addr" {
			return addrError(value)
		}
		// YAML has read a number, a date, true or false.
		if _, ok := value.(string); !ok && t.Kind() == reflect.String {
			return Errorf("%s is not a string: put it in quotes", at)
		}
	}
	return nil
}

func kindName(t reflect.Type) string {
	switch {
	case t == reflect.TypeFor[time.Duration]():
		return "a duration"
	case t.Kind() == reflect.Struct, t.Kind() == reflect.Map:
		return "a mapping"
	case t.Kind() == reflect.Slice:
		return "a list"
	case t.Kind() == reflect.Bool:
		return "true or false"
	case t.Kind() == reflect.Int, t.Kind() == reflect.Int64:
		return "a number"
	}
	return "a string"
}

// KeysOf returns the keys of a struct with their types.
func KeysOf(t reflect.Type) map[string]reflect.Type {
	keys := make(map[string]reflect.Type, t.NumField())
	for i := range t.NumField() {
		keys[t.Field(i).Tag.Get("koanf")] = t.Field(i).Type
	}
	return keys
}

func JoinKey(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}

// suggestion names the most similar key, if there is one: in the same mapping, or one with the same
// name elsewhere.
func suggestion(path, name string, fields map[string]reflect.Type) string {
	switch JoinKey(path, name) {
	case "port", "host", "listen":
		return "; use addr, as in addr: 3000 or addr: ${PORT}"
	case "database_env", "database_url":
		return "; write database: ${NAME}, or set DATABASE_URL or TIDEWIRE_DATABASE"
	}
	if ours := otherNames[name]; fields[ours] != nil {
		return "; did you mean " + JoinKey(path, ours) + "?"
	}
	best, least := "", 3
	for _, field := range sortedKeys(fields) {
		if d := distance(name, field); d < least {
			best, least = field, d
		}
	}
	if best != "" {
		return "; did you mean " + JoinKey(path, best) + "?"
	}
	for _, at := range Leaves("", reflect.TypeFor[Config]()) { // in another mapping
		last := at.Path[strings.LastIndexByte(at.Path, '.')+1:]
		if d := distance(name, last); d < least {
			best, least = at.Path, d
		}
	}
	if best != "" {
		return "; did you mean " + best + "?"
	}
	return "; the keys here are " + strings.Join(sortedKeys(fields), ", ")
}

func sortedKeys(m map[string]reflect.Type) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

// distance returns how many letters must be changed, inserted or deleted to turn one word into the
// other.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal = row[j+1]
			row[j+1] = min(cost, row[j+1]+1, row[j]+1)
		}
	}
	return row[len(b)]
}

// leaf is a key that the environment can set: it has a single value or a list of texts.
type leaf struct {
	Path string
	Typ  reflect.Type
}

// Leaves returns the leaves of a struct in order.
func Leaves(path string, t reflect.Type) []leaf {
	var out []leaf
	for i := range t.NumField() {
		f := t.Field(i)
		at := JoinKey(path, f.Tag.Get("koanf"))
		switch {
		case f.Type.Kind() == reflect.Struct:
			out = append(out, Leaves(at, f.Type)...)
		case f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct: // only in a file
		case f.Type.Kind() == reflect.Map: // likewise
		default:
			out = append(out, leaf{at, f.Type})
		}
	}
	return out
}

// EnvName returns the name of the variable that sets a key.
func EnvName(path string) string {
	return "TIDEWIRE_" + strings.ToUpper(strings.ReplaceAll(path, ".", "_"))
}

// envValues reads the variables that set keys. Empty variables are ignored.
func envValues(getenv func(string) string) (map[string]any, error) {
	values := map[string]any{}
	for _, l := range Leaves("", reflect.TypeFor[Config]()) {
		text := getenv(EnvName(l.Path))
		if l.Path == "cluster.engine" {
			text = cmp.Or(text, getenv(envCluster))
		}
		if text == "" {
			continue
		}
		var value any = text
		var err error
		switch {
		case l.Typ == reflect.TypeFor[time.Duration]():
		case isSize(l.Path):
			value, err = units.Bytes(text)
		case l.Typ.Kind() == reflect.Int:
			value, err = strconv.Atoi(text)
		case l.Typ.Kind() == reflect.Int64:
			value, err = strconv.ParseInt(text, 10, 64)
		case l.Typ.Kind() == reflect.Bool:
			value, err = strconv.ParseBool(text)
		case l.Typ.Kind() == reflect.Slice:
			list := []any{}
			for part := range strings.SplitSeq(text, ",") {
				list = append(list, strings.TrimSpace(part))
			}
			value = list
		}
		if err != nil { // err may quote the value, so it is not shown
			return nil, Errorf("%s in the environment is not %s", EnvName(l.Path), kindName(l.Typ))
		}
		values[l.Path] = value
	}
	return values, nil
}

// envCluster is short for the one variable that makes a server a node of a cluster.
const envCluster = "TIDEWIRE_CLUSTER"

// otherEnv are variables of other commands, of adapters and of tests.
var otherEnv = []string{
	"TIDEWIRE_CONFIG", "TIDEWIRE_URL", "TIDEWIRE_KEY", "TIDEWIRE_TOKEN", "TIDEWIRE_CHROMIUM", envCluster,
	"TIDEWIRE_PUBLIC_URL", "TIDEWIRE_ENABLED", "TIDEWIRE_PAGES",
}

// UnknownEnv returns the variables that have the prefix of Tidewire but set nothing, each with the
// most similar one that does. known are the variables that the configuration names for secrets.
func UnknownEnv(environ []string, known []string) map[string]string {
	names := slices.Concat(otherEnv, known)
	for _, l := range Leaves("", reflect.TypeFor[Config]()) {
		names = append(names, EnvName(l.Path))
	}
	unknown := map[string]string{}
	for _, entry := range environ {
		name, _, _ := strings.Cut(entry, "=")
		if !strings.HasPrefix(name, "TIDEWIRE_") || strings.HasPrefix(name, "TIDEWIRE_TEST_") || slices.Contains(names, name) {
			continue
		}
		near, least := "", 4
		for _, n := range names {
			if d := distance(name, n); d < least {
				near, least = n, d
			}
		}
		unknown[name] = near
	}
	return unknown
}

// Differing returns the keys that have different values.
func Differing(path string, a, b reflect.Value) (keys []string) {
	if a.Kind() != reflect.Struct {
		if !reflect.DeepEqual(a.Interface(), b.Interface()) {
			keys = append(keys, path)
		}
		return keys
	}
	for i := range a.NumField() {
		keys = append(keys, Differing(JoinKey(path, a.Type().Field(i).Tag.Get("koanf")), a.Field(i), b.Field(i))...)
	}
	return keys
}
