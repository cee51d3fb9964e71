// Package sqlrole says which PostgreSQL role and settings stand for an actor, and defines what
// row-level security needs of a database.
package sqlrole

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/sqltx"
)

// The defaults, which are Supabase's.
const (
	DefaultRole          = "authenticated"
	DefaultAnonymousRole = "anon"
	ClaimsSetting        = "request.jwt.claims"
)

// AllClaims is the value of a setting that holds all claims as a JSON object.
const AllClaims = "$claims"

// Bounds of a [Config].
const (
	maxSettings = 32
	maxRoles    = 16 // each is planned on its own
	maxDepth    = 8
	maxRoleName = 63 // PostgreSQL would truncate a longer name
)

// Config has the fields of live.RowSecurity.
type Config struct {
	Role          string
	AnonymousRole string
	Settings      map[string]any

	AllowedRoles    []string
	IgnoreRoleClaim bool
}

// IsDefault reports whether the two client roles and the settings were left as they are.
func (c Config) IsDefault() bool {
	return c.Role == "" && c.AnonymousRole == "" && len(c.Settings) == 0
}

// WithDefaults fills in what was not configured.
func (c Config) WithDefaults() Config {
	c.Role = cmp.Or(c.Role, DefaultRole)
	c.AnonymousRole = cmp.Or(c.AnonymousRole, DefaultAnonymousRole)
	// Constant and unset settings alone do not replace the default.
	mapsClaims := slices.ContainsFunc(slices.Collect(maps.Values(c.Settings)), func(source any) bool { return !IsFixed(source) })
	if !mapsClaims && c.Source(ClaimsSetting) == nil {
		settings := map[string]any{ClaimsSetting: AllClaims}
		maps.Copy(settings, c.Settings)
		c.Settings = settings
	}
	return c
}

// customSetting matches the names of settings that PostgreSQL does not define itself. A claim must
// not reach one that it does define, such as role or search_path.
var customSetting = regexp.MustCompile(`^[A-Za-z_][\w$]*(\.[A-Za-z_][\w$]*)+$`)

// Check returns an error that begins with the key of the first invalid field.
func (c Config) Check() error {
	switch {
	case len(c.AllowedRoles) > maxRoles:
		return fmt.Errorf("allowed_roles: more than %d", maxRoles)
	case slices.Contains(c.AllowedRoles, ""):
		return errors.New(`allowed_roles: "" is not the name of a role`)
	case len(c.AllowedRoles) > 0 && c.IgnoreRoleClaim:
		return errors.New("allowed_roles: the claim role chooses among these, but ignore_role_claim is set; remove one of the two")
	}
	roles := [][2]string{{"role", c.Role}, {"anonymous_role", c.AnonymousRole}}
	for _, name := range c.AllowedRoles {
		roles = append(roles, [2]string{"allowed_roles", name})
	}
	for _, field := range roles {
		// To PostgreSQL, the role none means the role of the connection.
		if name := field[1]; name == "none" || len(name) > maxRoleName || strings.ContainsRune(name, 0) {
			return fmt.Errorf("%s: %q is not the name of a role", field[0], name)
		}
	}
	if len(c.Settings) > maxSettings {
		return fmt.Errorf("settings: more than %d", maxSettings)
	}
	for _, name := range slices.Sorted(maps.Keys(c.Settings)) {
		if !customSetting.MatchString(name) {
			return fmt.Errorf("settings: %q is not a custom setting: its name needs a dot, as in app.user_id", name)
		}
		if err := checkSource(c.Settings[name], 0); err != nil {
			return fmt.Errorf("settings: %s: %w", name, err)
		}
	}
	return nil
}

func checkSource(source any, depth int) error {
	switch source := source.(type) {
	case string:
		if _, ok := SourcePath(source); source != AllClaims && !ok && !IsFixed(source) {
			return fmt.Errorf("%q is neither %s nor the path of a claim, such as sub, $actor.id or app_metadata.org; "+
				"a constant is written 'off', and no value %s", source, AllClaims, Unset)
		}
		return nil
	case map[string]any:
		if depth == maxDepth {
			return fmt.Errorf("more than %d levels of mappings", maxDepth)
		}
		for _, name := range slices.Sorted(maps.Keys(source)) {
			if err := checkSource(source[name], depth+1); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		return nil
	}
	return fmt.Errorf("%v is not %s, the path of a claim, or a mapping of these", source, AllClaims)
}

// SourcePath returns the path of the claim that a setting is mapped to. It may begin with $actor,
// as in rules. The actor's id, which is written sub, id or $actor.id, has the path sub.
func SourcePath(source string) (path []string, ok bool) {
	source = strings.TrimPrefix(source, "$actor.")
	path, n, err := claims.ScanPath(source)
	if err != nil || n < len(source) {
		return nil, false
	}
	if slices.Equal(path, []string{"id"}) {
		return []string{"sub"}, true
	}
	return path, true
}

// Source returns what a setting is mapped to, or nil. PostgreSQL ignores the case of its name.
func (c Config) Source(setting string) any {
	for name, source := range c.Settings {
		if strings.EqualFold(name, setting) {
			return source
		}
	}
	return nil
}

// Identity is the role and the settings of one actor.
type Identity struct {
	Role string
	// Settings alternates names and values, in the order of the names.
	Settings []string
}

// Anonymous reports whether the attributes of an actor, a JSON object, lack an id.
func Anonymous(attributes json.RawMessage) bool { return subject(members(attributes)) == "" }

// RoleClaim returns the claim role in the attributes of an actor, or "" unless that is a string.
func RoleClaim(attributes json.RawMessage) string {
	role, _ := members(attributes)["role"].(string)
	return role
}

// RefusedRole is the error of an actor whose claim role names a database role that may have less
// access than the client role, and that the configuration does not allow.
type RefusedRole struct {
	Role, Client string
	// Reason says why it may have less. It names tables, so it is for operators.
	Reason string
	// Bypasses means that no policy applies to the role, so it cannot be allowed.
	Bypasses bool
}

// Fix returns what an operator has to do.
func (r *RefusedRole) Fix() string {
	first := "list it in postgres.row_security.allowed_roles"
	if r.Bypasses {
		first = "grant it the privileges of " + r.Client
	}
	return first + ", or set ignore_role_claim to give such tokens all the access of " + r.Client
}

// Error is for the client.
func (r *RefusedRole) Error() string {
	return fmt.Sprintf("the token's role %q is a database role that may have less access than %q; the server has to %s", r.Role, r.Client, r.Fix())
}

// members decodes an object, and keeps large numbers exact. Anything else has no members.
func members(object json.RawMessage) map[string]any {
	var all map[string]any
	d := json.NewDecoder(bytes.NewReader(object))
	d.UseNumber()
	if d.Decode(&all) != nil || all == nil {
		return map[string]any{}
	}
	return all
}

func subject(attributes map[string]any) string { return text(attributes["id"]) }

// Identity returns the identity for the attributes of an actor. The config has its defaults.
//
// The claim sub is the actor's id. The claim role is one of the allowed roles, which it then
// chooses, or else says whether there is an id: policies treat it as the database role. The claims
// in [claims.TokenMember] replace all others. The caller has checked that the role claim is not
// one to refuse.
func (c Config) Identity(attributes json.RawMessage) Identity {
	all := members(attributes)
	claimed, _ := all["role"].(string)
	token, _ := all[claims.TokenMember].(map[string]any)
	delete(all, claims.TokenMember)
	given := maps.Clone(all)
	id := Identity{Role: c.AnonymousRole}
	all["role"] = DefaultAnonymousRole
	delete(all, "sub")
	if sub := subject(all); sub != "" {
		id.Role = c.Role
		all["sub"] = sub
		all["role"] = DefaultRole
	}
	delete(all, "id")
	if slices.Contains(c.AllowedRoles, claimed) {
		id.Role = claimed
		all["role"] = claimed
	}
	maps.Copy(all, token)
	maps.Copy(given, token)
	given["sub"] = all["sub"]
	for _, name := range slices.Sorted(maps.Keys(c.Settings)) {
		if c.Settings[name] == Unset {
			continue
		}
		id.Settings = append(id.Settings, name, text(value(c.Settings[name], all, given)))
	}
	return id
}

// value resolves a source. all is the value of [AllClaims], and paths are looked up in given.
func value(source any, all, given map[string]any) any {
	if fields, ok := source.(map[string]any); ok {
		object := map[string]any{}
		for name, field := range fields {
			if v := value(field, all, given); v != nil {
				object[name] = v
			}
		}
		return object
	}
	if source == AllClaims {
		return all
	}
	if constant, ok := Constant(source); ok {
		return constant
	}
	spelled, _ := source.(string)
	path, ok := SourcePath(spelled)
	if !ok {
		return nil
	}
	v, _ := claims.Lookup(given, path)
	return v
}

// text returns a string as it is, and other values as JSON. A setting cannot be NULL, so a missing
// value is empty.
func text(v any) string {
	switch v := v.(type) {
	case nil:
		return ""
	case string:
		return v
	}
	raw, _ := json.Marshal(v) // it was decoded from JSON
	return string(raw)
}

// Key is equal for equal identities.
func (id Identity) Key() string {
	raw, _ := json.Marshal(id) // strings always encode
	return string(raw)
}

// Assume returns the statement that switches to the identity until the transaction ends. All values
// are parameters.
func (id Identity) Assume() sqltx.Statement {
	sql := "SELECT pg_catalog.set_config('role', $1, true), pg_catalog.set_config('row_security', 'on', true)"
	args := []any{id.Role}
	for pair := range slices.Chunk(id.Settings, 2) {
		sql += ", pg_catalog.set_config($" + strconv.Itoa(len(args)+1) + ", $" + strconv.Itoa(len(args)+2) + ", true)"
		args = append(args, pair[0], pair[1])
	}
	return sqltx.Statement{Select: feed.Select{SQL: sql, Args: args}, Exec: true}
}

// ResetRole returns to the role of the connection.
const ResetRole = "SET LOCAL role TO DEFAULT"

// CheckDeferred runs deferred constraints and triggers, which would otherwise run at the commit,
// after the role was reset.
const CheckDeferred = "SET CONSTRAINTS ALL IMMEDIATE"
