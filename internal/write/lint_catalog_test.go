package write

import "testing"

func TestTriggerThatMaySetAColumn(t *testing.T) {
	for body, want := range map[string]bool{
		"NEW.search := to_tsvector(new.title); RETURN NEW;": false,
		"NEW.org := 1; RETURN NEW;":                         true,
		`SELECT 1 INTO new."org"; RETURN NEW;`:              true,
		"NEW := fill(NEW); RETURN NEW;":                     true,
		"RETURN OLD;":                                       true,
	} {
		if got := maySet("BEGIN "+body+" END", []string{"org"}); got != want {
			t.Errorf("maySet(%s) = %t, want %t", body, got, want)
		}
	}
}
