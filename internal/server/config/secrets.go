package config

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// unexpanded matches a whole value that refers to a variable in the syntax of a shell, Kubernetes
// or a template. Without brackets, NAME needs an underscore, so that no random secret matches.
var unexpanded = regexp.MustCompile(strings.ReplaceAll(
	`^(\$NAME|%NAME%|\$\(\w+\)|\$\{\w+(:?[-?].*)?\}|\$?\{\{.+\}\}|<%.+%>)$`, "NAME", `[A-Z][A-Z0-9]*(_[A-Z0-9]+)+`))

// rejectUnexpandedSecrets rejects a credential that anyone who knows the variable's name has.
func (c *Config) rejectUnexpandedSecrets() error {
	secrets := map[string][]Secret{"app.secret": {c.App.Secret}, "app.previous_secret": {c.App.PreviousSecret}}
	for _, v := range c.Auth.Verifiers() {
		secrets[v.Key+".secret"], secrets[v.Key+".previous_secrets"] = []Secret{v.Secret}, v.PreviousSecrets
	}
	for list, keys := range map[string][]Key{"auth.api_keys": c.Auth.APIKeys, "backend_keys": c.BackendKeys} {
		for i, k := range keys {
			secrets[fmt.Sprintf("%s[%d].key", list, i)] = []Secret{k.Key}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(secrets)) {
		if slices.ContainsFunc(secrets[key], func(s Secret) bool { return unexpanded.MatchString(string(s)) }) {
			return Errorf("%s looks like a variable that was not expanded; write ${NAME} in the file, and set NAME to the secret itself", key)
		}
	}
	return nil
}
