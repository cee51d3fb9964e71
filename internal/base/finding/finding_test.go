package finding_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/base/finding"
)

func TestText(t *testing.T) {
	t.Parallel()
	plain := finding.Warn("CODE", "subject", "it is wrong", "correct it")
	script := finding.Warn("CODE", "subject", "run this:", finding.Script([]string{"a (", "  b);"}))
	const rest = "      fix: correct it\n      code: CODE\n"
	for want, f := range map[string]finding.Finding{
		"warn  it is wrong\n" + rest:                plain,
		"FAIL  it is wrong\n" + rest:                plain.As(finding.Critical),
		"?     it is wrong\n" + rest:                plain.As(finding.Unknown),
		"warn  a [2J ok\n" + rest:                   finding.Warn("CODE", "subject", "a\x1b[2J\nok", "correct it"),
		"hint  run this:\n      a (\n        b);\n": script.As(finding.Hint),
	} {
		if got := f.Text(); got != want {
			t.Errorf("Text = %q, want %q", got, want)
		}
	}
}
