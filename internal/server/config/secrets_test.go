package config_test

import (
	"fmt"
	"testing"

	"github.com/tidewire/tidewire/internal/server/config"
)

func TestUnexpandedVariablesAreNoSecrets(t *testing.T) {
	const name = "A_VARIABLE_WITH_A_NAME_OF_OVER_32_BYTES"
	for _, form := range []string{"$%s", "$(%s)", "$${%s}", "$${%s:?required}", "$${{ secrets.%s }}", "{{ %s }}", "<%%= ENV['%s'] %%>", "%%%s%%"} {
		for key, text := range map[string]string{
			"backend_keys[0].key":       "backend_keys: [{name: b, key: %q}]",
			"auth.api_keys[0].key":      "auth: {api_keys: [{name: b, key: %q}]}",
			"auth.jwt.secret":           "auth: {jwt: {secret: %q}}",
			"auth.jwt.previous_secrets": "auth: {jwt: {secret: " + name + ", previous_secrets: %q}}",
			"auth.issuers[0].secret":    "auth: {issuers: [{issuer: i, secret: %q}]}",
			"app.secret":                "app: {url: 'http://localhost', secret: %q}",
			"app.previous_secret":       "app: {url: 'http://localhost', secret: " + name + ", previous_secret: %q}",
		} {
			wantError(t, fmt.Sprintf(text, fmt.Sprintf(form, name)), key+" looks like a variable that was not expanded")
		}
	}
	// Kubernetes passes on a reference that it cannot resolve.
	getenv := func(variable string) string { return map[string]string{"KEY": "$(" + name + ")"}[variable] }
	if _, err := config.Decode([]byte("backend_keys: [{name: b, key_env: KEY}]"), getenv, nil); err == nil {
		t.Error("a reference from the environment was accepted as a key")
	}
	for _, key := range []string{"$2b$12$0123456789abcdef", "$K3JX9QW2M7PZ4TB8", "$k3j_X9qw2m7pz4tb8", "%K3JX9QW2M7PZ4TB8%", "{k3jx9qw2m7pz4tb8}"} {
		if _, err := decode(fmt.Sprintf("backend_keys: [{name: b, key: %q}]", key)); err != nil {
			t.Errorf("%s: %v", key, err)
		}
	}
}
