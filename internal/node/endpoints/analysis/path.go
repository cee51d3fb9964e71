package analysis

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Step is a table on a [Path].
type Step struct {
	Table row.Name
	// In is the column that equals Out of the step before. It is empty in the first step.
	In string
	// Out has the column that leads to the next step. In the last step, it has the columns whose
	// values are hashed.
	Out []string
}

// Path leads from a row of its first table to the hashes that the row has. For example, the path
// comments.task_id → tasks.id, team_id gives a comment the hash of its task's team.
type Path []Step

// WholeTable returns the path on which all rows of a table have the hash 0.
func WholeTable(name row.Name) Path { return Path{{Table: name}} }

// IsWhole reports whether the path is one of [WholeTable].
func (p Path) IsWhole() bool { return len(p[0].Out) == 0 }

// No name is empty or contains a NUL.
const (
	nameEnd = "\x00"
	stepEnd = "\x00\x00"
)

// Encode returns a text that identifies the path. It leaves out In of the first step, so it also
// encodes the rest of a longer path.
func (p Path) Encode() string {
	steps := make([]string, len(p))
	for i, s := range p {
		names := []string{s.Table.Schema, s.Table.Table}
		if i > 0 {
			names = append(names, s.In)
		}
		steps[i] = strings.Join(append(names, s.Out...), nameEnd)
	}
	return strings.Join(steps, stepEnd)
}

// DecodePath reads the result of [Path.Encode].
func DecodePath(text string) (p Path, ok bool) {
	for encoded := range strings.SplitSeq(text, stepEnd) {
		names := strings.Split(encoded, nameEnd)
		if len(names) < 2 || len(p) > 0 && len(names) < 4 {
			return nil, false
		}
		s := Step{Table: row.Name{Schema: names[0], Table: names[1]}, Out: names[2:]}
		if len(p) > 0 {
			s.In, s.Out = s.Out[0], s.Out[1:]
		}
		p = append(p, s)
	}
	isNoJoin := func(s Step) bool { return len(s.Out) != 1 }
	return p, len(p) <= MaxJoins+1 && !slices.ContainsFunc(p[:len(p)-1], isNoJoin)
}
