// Package settingnames finds the custom settings, such as app.tenant, that code reads or writes.
//
// PostgreSQL cannot list the custom settings of a session, so they can be saved and reset only by
// name. The body of a function has no compiled form, may be in any language, and may have SQL
// inside strings. It is therefore searched as text. A name too many does no harm.
package settingnames

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Set is what some code says about settings. The zero value is empty. Copies are independent.
type Set struct {
	// Names are sorted and in lower case. They consist of letters, digits, _, $ and dots.
	Names []string
	// Computed means that the code also uses a setting whose name is known only when it runs.
	Computed bool
}

// CallNode matches a call of current_setting or set_config in a stored parse tree. PostgreSQL's
// regular expressions read it as Go's do.
const CallNode = `:funcid (?:2077|2078|3294) `

const nameChars = `\pL\w$.`

var (
	validName    = regexp.MustCompile(`^[\pL_][\pL\w$]*(\.[\pL_][\pL\w$]*)+$`)
	call         = regexp.MustCompile(`(?i)\b(?:current_setting|set_config)"?\s*\(\s*(?:'+([` + nameChars + `]+)'+\s*(?:::\s*\w+\s*)?[,)])?`)
	command      = regexp.MustCompile(`(?i)\b(?:set|reset|show)\s+(?:session\s+|local\s+)?(["` + nameChars + `]+)`)
	builtCommand = regexp.MustCompile(`(?i)(?:execute|\(|=)\s*(?:'|\$\w*\$)\s*set\s+(?:session\s+)?["` + nameChars + `]*['%]`)
	treeCall     = regexp.MustCompile(CallNode + `[^{]*\{(?:CONST [^[}]*\[([^\]]*)\])?`)
)

// AddSource adds the settings of a statement, or of the body of a function.
func (s *Set) AddSource(source string) {
	for _, match := range call.FindAllStringSubmatch(source, -1) {
		s.Computed = s.Computed || match[1] == ""
		s.add(match[1])
	}
	for _, match := range command.FindAllStringSubmatch(source, -1) {
		s.add(strings.ReplaceAll(match[1], `"`, ""))
	}
	s.Computed = s.Computed || builtCommand.MatchString(source)
}

// AddTree adds the settings of a pg_node_tree. Having the server print it as SQL would wait for the
// locks of its tables.
func (s *Set) AddTree(tree string) {
	const lengthBytes = 4 // They precede the text of a constant.
	for _, match := range treeCall.FindAllStringSubmatch(tree, -1) {
		numbers := strings.Fields(match[1])
		if len(numbers) < lengthBytes {
			s.Computed = true
			continue
		}
		var name []byte
		for _, number := range numbers[lengthBytes:] {
			b, _ := strconv.Atoi(number) // Anything else makes the name invalid.
			name = append(name, byte(b))
		}
		s.add(string(name))
	}
}

func (s *Set) add(name string) {
	name = strings.ToLower(name)
	if at, found := slices.BinarySearch(s.Names, name); !found && validName.MatchString(name) {
		s.Names = slices.Insert(slices.Clone(s.Names), at, name)
	}
}
