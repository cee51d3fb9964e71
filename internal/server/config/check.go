package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/forwarded"
	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/object"
)

// check returns an error for wrong values. Zeros mean the defaults of the node.
func (h historyConfig) check() error {
	switch {
	case h.Size < 0, h.TTL < 0, h.Bytes < 0, h.AckWindow < 0:
		return errors.New("a history's values must not be negative")
	case h.Size == 0 && h != (historyConfig{}):
		return errors.New("history.size is missing: the number of messages to keep")
	}
	return nil
}

// check refuses an interval that is not shorter than the time after which its silence counts. With
// such times members leave and return, and connections are closed, again and again.
func (t timingConfig) check() error {
	for _, p := range []struct {
		interval, silence   string
		every, silenceAfter time.Duration
	}{
		{"heartbeat_interval", "presence_ttl", t.HeartbeatInterval, t.PresenceTTL},
		{"heartbeat_interval", "idle_timeout", t.HeartbeatInterval, t.IdleTimeout},
		{"ping_interval", "pong_timeout", t.PingInterval, t.PongTimeout},
	} {
		if p.every >= p.silenceAfter {
			return Errorf("timing.%s is %v, want less than timing.%s (%v): lower the one or raise the other",
				p.interval, p.every, p.silence, p.silenceAfter)
		}
	}
	return nil
}

func addrError(addr any) error {
	return Errorf(`addr is %#v, want [HOST]:PORT, such as ":8080"`, addr)
}

// check returns an error for wrong values. The node checks its own options, and the guards are
// checked when they are compiled.
func (c *Config) check() error {
	_, port, err := net.SplitHostPort(c.Addr)
	if err == nil {
		_, err = strconv.ParseUint(port, 10, 16)
	}
	if err != nil {
		return addrError(c.Addr)
	}
	if (c.TLS.Cert == "") != (c.TLS.Key == "") {
		return Errorf("tls.cert and tls.key need each other")
	}
	if err := errors.Join(checkNumbers(c), c.Timing.check()); err != nil {
		return err
	}
	if err := errors.Join(c.Auth.check(), c.checkApp()); err != nil {
		return err
	}
	if _, err := forwarded.Networks(c.TrustedProxies); err != nil {
		return Errorf("trusted_proxies: %v", err)
	}
	if err := errors.Join(checkAPIKeys("auth.api_keys", c.Auth.APIKeys), checkAPIKeys("backend_keys", c.BackendKeys)); err != nil {
		return err
	}
	for _, table := range c.RepeatableWrites {
		if strings.TrimSpace(table) == "" || strings.Contains(table, "*") {
			return Errorf("repeatable_writes has %q, want the name of a table, such as thumbnails", table)
		}
	}
	if !slices.Contains([]string{"debug", "info", "warn", "error"}, c.Log.Level) {
		return Errorf("log.level is %q, want debug, info, warn or error", c.Log.Level)
	}
	if !slices.Contains([]string{"text", "json"}, c.Log.Format) {
		return Errorf("log.format is %q, want text or json", c.Log.Format)
	}
	if c.Reload != ReloadManual && c.Reload != ReloadWatch {
		return Errorf("reload is %q, want %s or %s", c.Reload, ReloadManual, ReloadWatch)
	}
	for i, ch := range c.Channels {
		if ch.Pattern == "" {
			return Errorf("channels[%d]: pattern is missing", i)
		}
		if strings.TrimSpace(ch.Guard) == "" {
			return Errorf("channels[%d] %q: guard is missing; want public, authenticated, readonly or an expression", i, ch.Pattern)
		}
		if _, err := ch.PresenceClaims(); err != nil {
			return Errorf("channels[%d] %q: %v", i, ch.Pattern, err)
		}
		if err := ch.History.check(); err != nil {
			return Errorf("channels[%d] %q: %v", i, ch.Pattern, err)
		}
	}
	for at, store := range map[string]string{"streams.channels": c.Streams.Channels, "streams.objects": c.Streams.Objects} {
		if file, ok := strings.CutPrefix(store, "sqlite:"); store != "memory" && (!ok || file == "") {
			return Errorf("%s is %q, want memory or sqlite:FILE", at, store)
		}
	}
	if c.Timing.ObjectEvent > object.MaxEventTimeout {
		return Errorf("timing.object_event is %v, want at most %v", c.Timing.ObjectEvent, object.MaxEventTimeout)
	}
	if err := c.checkMySQL(); err != nil {
		return err
	}
	if err := errors.Join(c.checkTogether(), c.checkQueries(), c.checkMutations(), c.checkRowGuards(), c.checkDurableStreams(), c.checkDocuments(), c.checkCluster(), c.checkConnections()); err != nil {
		return err
	}
	for i, o := range c.Objects {
		if o.Pattern == "" {
			return Errorf("objects[%d]: pattern is missing", i)
		}
		if strings.TrimSpace(o.Guard) == "" {
			return Errorf("objects[%d] %q: guard is missing; want public, authenticated, readonly or an expression", i, o.Pattern)
		}
	}
	return c.checkWrites()
}

// checkTogether refuses settings that are right alone and cannot work together.
func (c *Config) checkTogether() error {
	if err := sqlrole.Config(c.Postgres.RowSecurity).Check(); err != nil {
		return Errorf("postgres.row_security.%v", err)
	}
	if t := strings.ToLower(c.Postgres.Timestamps); t != "" && t != "utc" && t != "local" {
		return Errorf("postgres.timestamps: %q is neither utc nor local", c.Postgres.Timestamps)
	}
	if c.Postgres.Slot != "" && c.Cluster.Engine != "" {
		return Errorf("postgres.slot and cluster exclude each other: only one node can read a slot. Remove postgres.slot")
	}
	if c.Limits.SubscriptionsPerTenant > 0 && c.Auth.TenantClaim == "" {
		return Errorf("limits.subscriptions_per_tenant needs auth.tenant_claim")
	}
	if c.Limits.SubscriptionsPerTenant > 0 && !c.HasClaims() {
		return Errorf("limits.subscriptions_per_tenant needs auth.jwt: only the tokens there have claims, such as auth.tenant_claim")
	}
	for i, own := range c.Auth.APIKeys {
		for k, backend := range c.BackendKeys {
			if own.Key == backend.Key {
				return Errorf("auth.api_keys[%d] and backend_keys[%d] have the same key: backend keys bypass guards, so give the backend its own", i, k)
			}
		}
	}
	for i, ch := range c.Channels {
		if most := c.Streams.FileBytes; c.Streams.Channels != "memory" && int64(ch.History.Bytes) > most {
			return Errorf("channels[%d].history.bytes is %d, more than streams.file_bytes (%d), which all histories share: lower the one or raise the other", i, ch.History.Bytes, most)
		}
		if ch.History.Bytes > MemoryBytes && c.Streams.Channels == "memory" {
			return Errorf("channels[%d].history.bytes is %d, more than the %d bytes of all histories in memory: lower it, or keep streams.channels in a file", i, ch.History.Bytes, MemoryBytes)
		}
	}
	for at, store := range map[string]string{"streams.channels": c.Streams.Channels, "streams.objects": c.Streams.Objects} {
		kept, inFile := strings.CutPrefix(store, "sqlite:")
		followed, isFile := dburl.File(string(c.Database))
		if inFile && isFile && filepath.Clean(kept) == filepath.Clean(followed) {
			return Errorf("database and %s are the same file: give %s a file of its own", at, at)
		}
	}
	return nil
}

func (c *Config) checkQueries() error {
	for at, n := range map[string]int{"entities": len(c.Entities), "queries": len(c.Queries)} {
		if n > 0 && c.Database == "" {
			return Errorf("%s needs database, or DATABASE_URL or TIDEWIRE_DATABASE in the environment", at)
		}
	}
	if _, _, known := dburl.Parse(string(c.Database)); c.Database != "" && !known {
		return Errorf("database: want postgres://…, mysql://… or sqlite:FILE")
	}
	if at, err := c.Declared().CheckNames(); err != nil && at.Name != "" {
		return Errorf("%s: %v", at, err)
	}
	return cmp.Or(
		firstMistake("rules", c.Rules, func(r declared.Rule) (string, error) { return r.Name, r.Definition().Check() }),
		firstMistake("sets", c.Sets, func(s declared.Set) (string, error) { return s.Name, s.Definition().Check() }),
		firstMistake("entities", c.Entities, func(e declared.Entity) (string, error) { return e.Name, e.Check() }),
		firstMistake("queries", c.Queries, func(q declared.Query) (string, error) { return q.Name, q.Check(c.Entities) }),
	)
}

// checkMutations checks what needs neither the database nor the application.
func (c *Config) checkMutations() error {
	engine, _, _ := dburl.Parse(string(c.Database))
	return firstMistake("mutations", c.Mutations, func(m declared.Mutation) (string, error) {
		return m.Name, cmp.Or(m.Check(engine), c.checkNeeds(m))
	})
}

// checkNeeds returns an error if a mutation needs a setting that the configuration lacks.
func (c *Config) checkNeeds(m declared.Mutation) error {
	switch {
	case m.Call == "" && c.Database == "":
		return errors.New("it needs database")
	case m.Require != "" && c.Database == "":
		return errors.New("require needs database")
	case m.Call != "" && (c.App.URL == "" || c.App.Secret == ""):
		return errors.New("call needs app.url, and app.secret or app.secret_env")
	}
	return nil
}

// firstMistake returns the first error of a list of declarations, with its place.
func firstMistake[D any](list string, all []D, check func(D) (name string, err error)) error {
	for i, d := range all {
		switch name, err := check(d); {
		case name == "":
			return Errorf("%s[%d]: name is missing", list, i)
		case err != nil:
			return Errorf("%s[%d] %q: %s", list, i, name, query.ReasonOf(name, err))
		}
	}
	return nil
}

// mayBeZero are the numbers and durations for which zero means none. All others must be positive.
var mayBeZero = []string{
	"limits.subscriptions_per_tenant", "timing.presence_grace", "timing.drain_window", "auth.jwt.leeway",
	"postgres.read_connections", "postgres.write_connections", "limits.live_queries", keyLiveBytes, keyRelatedBytes,
	"limits.signals_per_second",
}

// atLeast and atMost bound values whose limits are not zero.
var atLeast = map[string]int64{"limits.frame_bytes": 1024, "limits.queue_messages": 16, "streams.file_bytes": 16 << 20}

var atMost = map[string]int64{
	"postgres.connections":       1000,
	"postgres.read_connections":  1000,
	"postgres.write_connections": 1000,
	"mysql.read_connections":     1000,
	"mysql.write_connections":    1000,
	"limits.frame_burst":         1 << 16,
	"limits.queue_messages":      1 << 20,
	"limits.queue_bytes":         1 << 30,
	"limits.frame_bytes":         1 << 29,
	"limits.result_bytes":        1 << 28,
}

func checkNumbers(c *Config) error {
	root := reflect.ValueOf(*c)
	for _, l := range Leaves("", root.Type()) {
		if l.Typ.Kind() != reflect.Int && l.Typ.Kind() != reflect.Int64 {
			continue
		}
		v := root
		for name := range strings.SplitSeq(l.Path, ".") {
			for i := range v.NumField() {
				if v.Type().Field(i).Tag.Get("koanf") == name {
					v = v.Field(i)
					break
				}
			}
		}
		n := v.Int()
		if n != 0 && n < atLeast[l.Path] {
			return Errorf("%s is %v, want at least %d", l.Path, v.Interface(), atLeast[l.Path])
		}
		if most, bounded := atMost[l.Path]; bounded && n > most {
			return Errorf("%s is %v, want at most %d", l.Path, v.Interface(), most)
		}
		switch {
		case n < 0, n == 0 && !slices.Contains(mayBeZero, l.Path):
			return Errorf("%s is %v, want more than zero", l.Path, v.Interface())
		}
	}
	return nil
}

func checkAPIKeys(list string, keys []Key) error {
	seen := map[Secret]bool{}
	for i, k := range keys {
		at := fmt.Sprintf("%s[%d]", list, i)
		switch {
		case k.Name == "":
			return Errorf("%s: name is missing", at)
		case len(k.Key) < 16:
			return Errorf("%s (%s): the key has fewer than 16 bytes; want key or key_env", at, k.Name)
		case strings.TrimSpace(string(k.Key)) != string(k.Key): // usual in files of secrets
			return Errorf("%s (%s): the key begins or ends with a space or a line end, which no request can carry: remove it", at, k.Name)
		case k.Role != "" && list != "backend_keys":
			return Errorf("%s (%s): only backend_keys have a role", at, k.Name)
		case !slices.Contains([]string{"", "backend", "view", "read", "admin"}, k.Role):
			return Errorf("%s (%s): unknown role %q; want backend, view, read or admin", at, k.Name, k.Role)
		case seen[k.Key]:
			return Errorf("%s (%s): another entry has the same key", at, k.Name)
		}
		seen[k.Key] = true
	}
	return nil
}
