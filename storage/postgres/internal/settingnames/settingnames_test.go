package settingnames_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/storage/postgres/internal/settingnames"
)

func TestAddSource(t *testing.T) {
	for _, c := range []struct {
		source, names string
		computed      bool
	}{
		{`current_setting('App.B'::text, true) || set_config( 'app.a', x, false)`, "app.a app.b", false},
		{`SET SESSION "app"."a" = 1; RESET app.b; SET search_path = x`, "app.a app.b", false},
		{`EXECUTE 'SELECT set_config(''app.a'', $1, false)'`, "app.a", false},
		{`EXECUTE format('SET app.a = %L', x)`, "app.a", false},
		{`EXECUTE 'UPDATE ' || t || ' SET ' || c`, "", false},
		{`current_setting('app.' || name)`, "", true},
		{`set_config(name, x, false)`, "", true},
		{`EXECUTE format('SET app.%I = 1', x)`, "", true},
	} {
		var s settingnames.Set
		s.AddSource(c.source)
		if strings.Join(s.Names, " ") != c.names || s.Computed != c.computed {
			t.Errorf("%s: %+v, want %q and Computed %t", c.source, s, c.names, c.computed)
		}
	}
}
