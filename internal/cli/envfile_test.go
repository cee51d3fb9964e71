package cli

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/server/configfile"
)

func TestEnvFileNeverShortensAValueSilently(t *testing.T) {
	t.Parallel()
	const rejected = "the value of VALUE"
	for _, c := range []struct {
		first, second string
		env           env
		want          string
	}{
		{first: `VALUE=a$BC9def`, want: rejected},
		{first: `VALUE="a${BC9}def"`, want: rejected},
		{first: `VALUE=$BC9`, want: rejected},
		{first: "OTHER=a$BC9\nVALUE=${OTHER}b", want: rejected},
		{first: "VALUE=a$BC9\nBC9=later", want: rejected},
		{first: `VALUE='a$BC9def'`, want: "a$BC9def"},
		{first: `VALUE="a\$BC9def"`, want: "a$BC9def"},
		{first: `VALUE=a$ # $BC9`, want: "a$"},
		{first: `VALUE="x://${db_user}@h"`, want: rejected},
		{first: "db_user=ann\nVALUE=\"x://${db_user}@h\"", want: "x://ann@h"},
		{first: "H=db\nVALUE=\"${H:-localhost}\"", want: "db"},
		{first: `H=db`, second: `VALUE="${H:-localhost}"`, want: "db"},
		{first: `VALUE="${H:-localhost}"`, want: "localhost"},
		{first: `OTHER=$BC9`, second: `VALUE=a${OTHER}`, want: rejected},
		{first: `H=a`, second: "H=b\nVALUE=$H", want: "b"},
		{first: "MY-KEY=1\nVALUE=plain", want: "plain"},
		{first: `VALUE=ab#cd`, want: "ab"},
		{first: "export VALUE=ab\t# cd\r\nOTHER=1", want: "ab"},
		{first: `VALUE="#ab # cd" # say "ef"`, want: "#ab # cd"},
		{first: "VALUE='a\nb=c#d'", want: "a\nb=c#d"},
		{first: string(envLines(map[string]string{"VALUE": `a$b#c"d'e\n!`})), want: `a$b#c"d'e\n!`},
		{first: "BC9=x\nVALUE=a${BC9}def", want: "axdef"},
		{first: "BC9=x\nVALUE=a${BC9}def", env: env{"BC9": "y"}, want: "aydef"},
		{first: "BC9=\nVALUE=a${BC9}def", want: "adef"},
		{first: `VALUE=a${BC9}def`, env: env{"BC9": "y"}, want: "aydef"},
		{first: `BC9=x`, second: `VALUE=a${BC9}def`, want: "axdef"},
		{first: "UNUSED=a$BC9def\nVALUE=plain", want: "plain"},
		{first: `VALUE=a$BC9def`, second: `VALUE=plain`, want: "plain"},
		{first: `VALUE=a$BC9def`, env: env{"VALUE": "plain"}, want: "plain"},
	} {
		yaml := sprintf("env_file: [%q, %q]\nauth: {tenant_claim: '${VALUE}'}", file(t, "first", c.first), file(t, "second", c.second))
		source := &configfile.Loader{Getenv: c.env.get}
		cfg, err := source.Decode("tidewire.yaml", []byte(yaml))
		switch {
		case c.want != rejected && (err != nil || cfg.Auth.TenantClaim != c.want):
			t.Errorf("%+v: got %q, %v", c, cfg.Auth.TenantClaim, err)
		case c.want == rejected && (err == nil || !strings.Contains(err.Error(), rejected) || strings.Contains(err.Error(), "BC9")):
			t.Errorf("%+v: got %v, want an error that quotes no part of the value", c, err)
		}
	}
}

func TestCommentInEnvFileIsNoSecret(t *testing.T) {
	t.Parallel()
	const comment = `# generate one with: "openssl rand -base64 32"`
	for _, value := range []string{"", " ", "\t", `"" `, "''"} {
		variables := file(t, ".env", "JWT_SECRET="+value+comment)
		yaml := sprintf("env_file: %q\nauth: {jwt: {secret_env: JWT_SECRET}}", variables)
		_, _, err := tw(t, nil, "serve", "--print-config", "-c", writeConfig(t, yaml))
		if err == nil || !strings.Contains(err.Error(), "JWT_SECRET") {
			t.Errorf("JWT_SECRET=%s%s: got %v, want an error that names the variable", value, comment, err)
		}
	}
}

func TestCheckWarnsOfAFileWithoutSettings(t *testing.T) {
	t.Parallel()
	for yaml, warns := range map[string]bool{"": true, "# a comment\n": true, "addr: 3000": false} {
		_, stderr, err := tw(t, nil, "check", "-c", file(t, "tidewire.yaml", yaml))
		if err != nil || strings.Contains(stderr, "has no settings") != warns {
			t.Errorf("%q: %v, %q", yaml, err, stderr)
		}
	}
}
