package config

import (
	"reflect"
	"slices"

	"go.yaml.in/yaml/v3"
)

// Listener returns where a server with this configuration listens, and whether it uses TLS. It
// decodes those two settings as [Decode] does, but ignores all others: their secrets may be unset
// here, and a running server has not taken a mistake that was made since it started.
func Listener(file []byte, getenv func(string) string) (addr string, tls bool, err error) {
	var raw struct {
		Addr any
		TLS  struct{ Cert any }
	}
	_ = yaml.Unmarshal(file, &raw) // What cannot be read keeps its default.

	listener, err := decodeOnly("addr", map[string]any{"addr": raw.Addr}, getenv)
	if listener.Addr == "" {
		return "", false, err
	}
	secured, _ := decodeOnly("tls.cert", map[string]any{"tls": map[string]any{"cert": raw.TLS.Cert}}, getenv)
	// A certificate that cannot be decoded, as with an unset variable, is still a certificate.
	undecoded := secured.Addr == ""
	return listener.Addr, undecoded || secured.TLS.Cert != "", nil
}

// decodeOnly decodes settings, without the environment variables that set other keys. The result is
// zero if they cannot be decoded, and complete if they only fail validation.
func decodeOnly(key string, settings map[string]any, getenv func(string) string) (Config, error) {
	file, err := yaml.Marshal(settings)
	if err != nil {
		return Config{}, Errorf("%s: %v", key, err)
	}
	others := []string{envCluster}
	for _, l := range Leaves("", reflect.TypeFor[Config]()) {
		if l.Path != key {
			others = append(others, EnvName(l.Path))
		}
	}
	return decode(file, func(name string) string {
		if slices.Contains(others, name) {
			return ""
		}
		return getenv(name)
	}, nil)
}
