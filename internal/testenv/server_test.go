package testenv

import (
	"os/exec"
	"testing"
)

func TestServersOfOneTestHaveDifferentIdentifiers(t *testing.T) {
	Slow(t)
	identifier := func(t *testing.T) string {
		url := NewServer(t).URL
		out, err := exec.Command(PostgresBin(t, "psql"), "-XAt", url, "-c", "SELECT system_identifier FROM pg_control_system()").CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return string(out)
	}
	var earlier string
	t.Run("earlier", func(t *testing.T) { earlier = identifier(t) })
	first := identifier(t)
	if first != earlier {
		t.Errorf("the first server has the identifier %s, want the template's, %s", first, earlier)
	}
	if second := identifier(t); second == first {
		t.Errorf("two servers have the identifier %s", first)
	}
}
