package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"regexp"
	"strings"
	"time"

	"github.com/go-viper/mapstructure/v2"
	"github.com/knadh/koanf/providers/confmap"
	"github.com/knadh/koanf/v2"
	yamlv3 "go.yaml.in/yaml/v3"

	"github.com/tidewire/tidewire/internal/base/units"
)

// maxConfigBytes bounds the configuration file.
const maxConfigBytes = 8 << 20

// ReadFile returns the bytes of a configuration file.
func ReadFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, Errorf("%v", err)
	}
	defer func() { _ = f.Close() }()
	data, err := io.ReadAll(io.LimitReader(f, maxConfigBytes+1)) // decodeConfig refuses what is too long
	if err != nil {
		return nil, Errorf("%v", err)
	}
	return data, nil
}

// Decode joins all sources of the configuration. Later ones win: the defaults, the file, the
// environment, and the flags by key.
func Decode(file []byte, getenv func(string) string, flags map[string]any, imports ...File) (Config, error) {
	c, err := decode(file, getenv, flags, imports...)
	if err != nil && len(file) <= maxConfigBytes {
		err = explainWhitespace(file, err, func(file []byte) error {
			_, err := decode(file, getenv, flags, imports...)
			return err
		})
	}
	return c, Locate(err, file, getenv, flags, imports...)
}

func decode(file []byte, getenv func(string) string, flags map[string]any, imports ...File) (Config, error) {
	if len(file) > maxConfigBytes {
		return Config{}, Errorf("the file has more than %d bytes", maxConfigBytes)
	}
	c := Defaults()
	k := koanf.New(".")
	settings, err := parseChecked(file, getenv)
	if err != nil {
		return Config{}, err
	}
	if err := addImports(settings, file, imports, getenv); err != nil {
		return Config{}, err
	}
	if err := k.Load(confmap.Provider(settings, ""), nil); err != nil {
		return Config{}, Errorf("%v", err)
	}
	env, err := envValues(getenv)
	if err != nil {
		return Config{}, err
	}
	for _, values := range []map[string]any{env, flags} {
		if err := k.Load(confmap.Provider(values, "."), nil); err != nil {
			return Config{}, Errorf("%v", err)
		}
	}
	err = k.UnmarshalWithConf("", &c, koanf.UnmarshalConf{DecoderConfig: &mapstructure.DecoderConfig{
		Result:     &c,
		TagName:    "koanf",
		DecodeHook: mapstructure.DecodeHookFuncType(decodeValue),
		MatchName:  func(key, field string) bool { return key == field },
	}})
	if err != nil {
		return Config{}, Errorf("%s", decodeText(err))
	}
	if err := c.resolve(getenv); err != nil {
		return Config{}, err
	}
	if err := c.rejectUnexpandedSecrets(); err != nil {
		return Config{}, err
	}
	c.Import = nil
	c.normalize()
	if err := c.resolveDatabase(getenv); err != nil {
		return Config{}, err
	}
	return c, c.check()
}

// parseChecked returns the settings of one file, if it has only known keys.
func parseChecked(file []byte, getenv func(string) string) (map[string]any, error) {
	settings, err := parse(file, getenv)
	if err != nil {
		return nil, err
	}
	if _, err := coerce("", settings, reflect.TypeFor[Config]()); err != nil {
		return nil, err
	}
	k := koanf.New(".")
	if err := k.Load(confmap.Provider(settings, ""), nil); err != nil {
		return nil, Errorf("%v", err)
	}
	if documents(file) > 1 {
		return nil, Errorf("the file has more than one YAML document: remove the line --- and join them")
	}
	settings = k.Raw()
	return settings, checkKeys("", settings, reflect.TypeFor[Config]())
}

// documents counts the YAML documents of a file, up to two. The parser of the configuration reads
// only the first.
func documents(file []byte) (n int) {
	for d := yamlv3.NewDecoder(bytes.NewReader(file)); n < 2; n++ {
		if err := d.Decode(new(yamlv3.Node)); errors.Is(err, io.EOF) {
			break
		}
	}
	return n
}

// decodeText writes an error of the decoder in one line.
func decodeText(err error) string {
	text := strings.TrimPrefix(err.Error(), "decoding failed due to the following error(s):")
	return strings.Join(strings.Fields(text), " ")
}

// decodeValue reads durations, which need a unit, and refuses fractions for whole numbers.
func decodeValue(from, to reflect.Type, value any) (any, error) {
	duration := to == reflect.TypeFor[time.Duration]()
	if whole := to.Kind() == reflect.Int || to.Kind() == reflect.Int64; whole && !duration && from.Kind() != reflect.Int && from.Kind() != reflect.Int64 {
		return nil, fmt.Errorf("%v is not a whole number", value)
	}
	if !duration || from == to {
		return value, nil
	}
	text, ok := value.(string)
	if !ok {
		return nil, fmt.Errorf("%v is not a duration with a unit, such as 10s", value)
	}
	return units.Duration(text)
}

var usualVariable = regexp.MustCompile(`^[A-Z_][A-Z0-9_]*$`)

// resolve reads secrets from the environment variables that the configuration names.
func (c *Config) resolve(getenv func(string) string) error {
	take := func(at string, value *Secret, name string) error {
		switch {
		case name == "":
			return nil
		case *value != "":
			return Errorf("%s and %s_env exclude each other", at, at)
		}
		switch *value = Secret(getenv(name)); {
		case *value != "":
			return nil
		case !usualVariable.MatchString(name): // it may be the secret
			return Errorf("%s_env names no variable that is set; the secret itself belongs in %[1]s", at)
		}
		return Errorf("%s_env: the variable %s is not set", at, name)
	}
	for _, v := range c.Auth.Verifiers() {
		if err := take(v.Key+".secret", &v.Secret, v.SecretEnv); err != nil {
			return err
		}
	}
	if err := take("app.secret", &c.App.Secret, c.App.SecretEnv); err != nil {
		return err
	}
	for list, keys := range map[string][]Key{"auth.api_keys": c.Auth.APIKeys, "backend_keys": c.BackendKeys} {
		for i := range keys {
			if err := take(fmt.Sprintf("%s[%d].key", list, i), &keys[i].Key, keys[i].KeyEnv); err != nil {
				return err
			}
		}
	}
	return nil
}
