package typegen

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/write/inputs"
)

// module is a generated file, read back. The file is all that remains of the configuration from
// which the open pages were built. Only the forms that this package writes are understood.
type module struct {
	interfaces  map[string]string // as object types
	definitions []definition
	// serverNames has the database's names of the members that --orm has renamed in the definition
	// that is being read.
	serverNames map[string]string
}

// definition is a call such as defineQuery<Input, Row>('name', { options }).
type definition struct {
	kind          string // query, mutation, channel, stream or document
	name          string // with its quotes
	input, output string
	aliases       []string
	rules         inputs.Rules
	serverNames   map[string]string
}

var (
	interfaceLines = regexp.MustCompile(`(?m)^export interface (\S+) \{\n((?:  .*\n)*)\}`)
	definitionLine = regexp.MustCompile(`(?m)^export const \S+ = (?:/\* @__PURE__ \*/ )?define(Query|Mutation|Channel|Stream|Document)_*(.*)\)$`)
	// renaming matches an entry of the option names, such as due_at: ['dueAt'.
	renaming = regexp.MustCompile(`'?([^\s']+)'?: \['([^']+)'`)
)

func parseModule(file []byte) module {
	text := strings.ReplaceAll(string(file), "\r\n", "\n")
	m := module{interfaces: map[string]string{}}
	for _, match := range interfaceLines.FindAllStringSubmatch(text, -1) {
		m.interfaces[match[1]] = "{" + strings.ReplaceAll(match[2], "\n", ";") + "}"
	}
	for _, match := range definitionLine.FindAllStringSubmatch(text, -1) {
		types, call := cutOutside(match[2], '(')
		name, options := cutOutside(call, ',')
		d := definition{kind: strings.ToLower(match[1]), name: name, input: "unknown", output: "unknown"}
		if arguments := splitOutside(inside(types), ','); len(arguments) > 1 {
			d.input, d.output = arguments[0], arguments[1]
		}
		for _, option := range splitOutside(inside(options), ',') {
			switch key, value := cutOutside(option, ':'); key {
			case "aliases":
				d.aliases = splitOutside(inside(value), ',')
			case "names":
				d.serverNames = map[string]string{}
				for _, entry := range renaming.FindAllStringSubmatch(value, -1) {
					d.serverNames[entry[2]] = entry[1]
				}
			case "input":
				if json.Unmarshal([]byte(value), &d.rules) != nil || slices.Contains(d.rules, nil) {
					d.rules = nil
				}
			}
		}
		m.definitions = append(m.definitions, d)
	}
	return m
}

// tsType is a union of at most one object, at most one array, and scalars.
type tsType struct {
	scalars  []string // such as number, null and 'open'
	item     string   // of the array
	members  []tsMember
	isObject bool
	isOpen   bool // The object may have other members.
}

type tsMember struct {
	name, typ string
	optional  bool
}

func (m module) parseType(text string) (t tsType) {
	for _, part := range splitOutside(text, '|') {
		if declared, ok := m.interfaces[part]; ok {
			part = declared
		}
		generic, rest := cutOutside(part, '<')
		arguments := splitOutside(strings.TrimSuffix(rest, ">"), ',')
		switch {
		case strings.HasSuffix(generic, ".DeclaredInput"), strings.HasSuffix(generic, ".DeclaredResult"):
			if len(arguments) < 3 {
				return tsType{scalars: []string{"unknown"}}
			}
			return m.parseType(arguments[2])
		case strings.HasSuffix(generic, ".Filter"):
			t.addFilter(generic, arguments)
		case part == ormJSON:
			t.scalars = append(t.scalars, "unknown")
		case generic == "ReadonlyArray", generic == "Array", strings.HasSuffix(generic, ".Sort"):
			t.item = strings.TrimSuffix(rest, ">")
		case strings.HasSuffix(part, "[]"):
			t.item = strings.Trim(strings.TrimSuffix(strings.TrimPrefix(part, "readonly "), "[]"), "()")
		case part == "object", strings.HasSuffix(part, ".NoInput"):
			t.isObject = true
		case strings.HasPrefix(part, "{"):
			t.addMembers(inside(part))
		default:
			t.scalars = append(t.scalars, part)
		}
	}
	for i, member := range t.members {
		t.members[i].name = cmp.Or(m.serverNames[member.name], member.name)
	}
	return t
}

func (t *tsType) addMembers(text string) {
	t.isObject = true
	for _, member := range splitOutside(text, ';') {
		name, typ := cutOutside(strings.TrimPrefix(member, "readonly "), ':')
		name, optional := strings.CutSuffix(name, "?")
		if strings.HasPrefix(name, "[") {
			t.isOpen = true
			continue
		}
		t.members = append(t.members, tsMember{name: strings.Trim(name, "'"), typ: typ, optional: optional})
	}
}

// addFilter adds the columns and the includes of a filter as optional members. The type of an
// include becomes a filter too, so that its columns are optional as well.
func (t *tsType) addFilter(generic string, arguments []string) {
	t.isObject = true
	for i, argument := range arguments {
		var listed tsType
		if strings.HasPrefix(argument, "{") {
			listed.addMembers(inside(argument))
		}
		for _, m := range listed.members {
			m.optional = true
			if i > 0 {
				m.typ = generic + "<" + m.typ + ">"
			}
			t.members = append(t.members, m)
		}
	}
}

// member returns the member that has one of some names.
func (t *tsType) member(names ...string) (tsMember, bool) {
	for _, m := range t.members {
		if slices.Contains(names, m.name) {
			return m, true
		}
	}
	return tsMember{}, false
}

// accepts reports whether every value of another type is one of this type, members and items aside.
func (t *tsType) accepts(other tsType) bool {
	if slices.Contains(t.scalars, "unknown") {
		return true
	}
	takesJSON := slices.ContainsFunc(t.scalars, func(s string) bool { return strings.HasSuffix(s, ".JsonInput") })
	for _, scalar := range other.scalars {
		fits := slices.Contains(t.scalars, scalar) || slices.Contains(t.scalars, widened(scalar)) || takesJSON && scalar != "null"
		if !fits {
			return false
		}
	}
	return takesJSON || (t.isObject || !other.isObject) && (t.item != "" || other.item == "")
}

// widened returns the type of a literal, and any other type as it is.
func widened(scalar string) string {
	switch {
	case scalar[0] == '\'':
		return "string"
	case scalar == "true", scalar == "false":
		return "boolean"
	case strings.ContainsAny(scalar[:1], "-0123456789"):
		return "number"
	}
	return scalar
}

// inside returns a text without the brackets around it.
func inside(text string) string {
	if len(text) < 2 {
		return ""
	}
	return text[1 : len(text)-1]
}

// cutOutside cuts a text at the first separator outside of brackets and strings, and trims both
// parts.
func cutOutside(text string, separator byte) (before, after string) {
	var quote byte
	depth := 0
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case quote != 0:
			if c == quote {
				quote = 0
			}
		case c == separator && depth == 0:
			return strings.TrimSpace(text[:i]), strings.TrimSpace(text[i+1:])
		case c == '\'', c == '"':
			quote = c
		case strings.IndexByte("<({[", c) >= 0:
			depth++
		case strings.IndexByte(">)}]", c) >= 0:
			depth--
		}
	}
	return strings.TrimSpace(text), ""
}

// splitOutside returns the parts between such separators that are not empty.
func splitOutside(text string, separator byte) (parts []string) {
	for text != "" {
		var part string
		part, text = cutOutside(text, separator)
		if part != "" {
			parts = append(parts, part)
		}
	}
	return parts
}
