package config

import (
	"fmt"
	"testing"
)

func TestDefaultsAreLoweredOnlyWhereTheyDoNotFit(t *testing.T) {
	t.Parallel()
	const (
		queries   = "database: sqlite:app.db\n"
		documents = queries + "entities: [{name: page, from: pages}]\n" +
			"documents: [{pattern: 'page.{id}', guard: public, row: {entity: page}, updates: edits}]\n"
	)
	for _, c := range []struct {
		name, file string
		env        map[string]string
		memoryMiB  int64
		// want has result_bytes, total_result_bytes and document_bytes in MiB, and the excessive
		// keys.
		want string
	}{
		{"no database", "", nil, 64, "32 256 512 []"},
		{"enough", documents, nil, 2048, "32 256 512 []"},
		{"only results", queries, nil, 1024, "32 192 512 []"},
		{"both", documents, nil, 1024, "32 128 256 []"},
		{"small", documents, nil, 128, "16 16 32 []"},
		{"tiny", documents, nil, 16, "4 4 16 []"},
		{"a small budget leaves room", documents + "limits: {document_bytes: 64MiB}", nil, 1024, "32 176 64 []"},
		{"the default is given", documents + "limits: {total_result_bytes: 256MiB}", nil, 1024, "32 256 256 [limits.total_result_bytes]"},
		{"by the environment", documents, map[string]string{"TIDEWIRE_LIMITS_DOCUMENT_BYTES": "2GiB"}, 1024, "32 128 2048 [limits.document_bytes]"},
		{"too many related rows", queries + "limits: {related_bytes: 2GiB}", nil, 1024, "32 192 512 [limits.related_bytes]"},
		{"too many results", queries + "limits: {live_bytes: 2GiB}", nil, 1024, "32 192 512 [limits.live_bytes]"},
		{"one result is too large", queries + "limits: {result_bytes: 256MiB}", nil, 512, "256 96 384 [limits.result_bytes]"},
	} {
		getenv := func(name string) string { return c.env[name] }
		cfg, err := Decode([]byte(c.file), getenv, nil)
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		given, err := GivenKeys([]byte(c.file), getenv)
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		fit, l := cfg.FitMemory(c.memoryMiB<<20, given), &cfg.Limits
		if got := fmt.Sprint(l.ResultBytes>>20, l.TotalResultBytes>>20, l.DocumentBytes>>20, fit.Excessive); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}
