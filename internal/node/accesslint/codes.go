package accesslint

import (
	"fmt"

	"github.com/tidewire/tidewire/internal/base/finding"
)

// These codes mean that a client can widen its access, or read hidden data.
const (
	CodeMissing      = "RULE_MISSING"
	CodeWrongTable   = "RULE_WRONG_TABLE"
	CodeUnjoined     = "RULE_WITHOUT_JOIN"
	CodeUnfiltered   = "SUBQUERY_UNFILTERED"
	CodeUngrouped    = "RULE_WITHOUT_PARENTHESES"
	CodeEscalation   = "ACCESS_ESCALATION"
	CodeReference    = "REFERENCE_UNCHECKED"
	CodeUnruled      = "MUTATION_WITHOUT_RULE"
	CodeLeak         = "HIDDEN_DATA_LEAK"
	CodeSecondEntity = "HIDDEN_DATA_RETURNED"
	CodeWider        = "WRITE_WIDER_THAN_QUERIES"
	CodeDenyList     = "DENY_LIST_FILTERED"
)

// These codes mean that a declaration does not do what it is meant to.
const (
	CodeSuspect   = "CONDITION_SUSPECT"
	CodeForbidden = "WRITE_ALWAYS_FORBIDDEN"

	CodeStoredExpression = "EXPRESSION_AS_TEXT"
)

// These codes are risks that may be intended.
const (
	CodeIgnoresActor  = "RULE_IGNORES_ACTOR"
	CodeProbe         = "HIDDEN_DATA_PROBE"
	CodeUniqueInput   = "UNIQUE_INPUT_NOT_HIDDEN"
	CodeAssumedSecret = "INPUT_ASSUMED_SECRET"

	CodeQuotedParameter = "PARAMETER_IN_TEXT"
)

// declaration is the query, mutation or entity that a finding is about.
type declaration struct{ kind, name string }

func mutationNamed(name string) declaration { return declaration{"mutation", name} }

func (d declaration) warn(code, problem, fix string) finding.Finding {
	return finding.Warn(code, d.name, fmt.Sprintf("%s %q: %s", d.kind, d.name, problem), fix).About(d.kind)
}
