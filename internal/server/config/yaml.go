package config

import (
	"bytes"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// parse reads the file's settings and expands environment variables in them. It rejects what YAML
// would silently turn into a weaker access rule.
func parse(file []byte, getenv func(string) string) (settings map[string]any, err error) {
	if file, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), file); err != nil {
		return nil, syntaxError(file, err)
	}
	var doc yaml.Node
	if err := yaml.Unmarshal(file, &doc); err != nil {
		return nil, syntaxError(file, relocate(file, err))
	}
	if len(doc.Content) == 0 {
		return map[string]any{}, nil
	}
	root := doc.Content[0]
	var lines [][]rune
	for _, line := range lineBreak.Split(string(file), -1) {
		lines = append(lines, []rune(line))
	}
	if err := rejectTags(root, lines); err != nil {
		return nil, err
	}
	if err := expandVariables(root, getenv); err != nil {
		return nil, err
	}
	if err := root.Decode(&settings); err != nil {
		return nil, syntaxError(file, err)
	}
	defaultOrders(root, settings)
	return settings, rejectEmptyRules(root)
}

func syntaxError(file []byte, err error) error {
	hint := ""
	if bytes.Contains(file, []byte("${")) || bytes.Contains(file, []byte(": !")) {
		hint = "; quote values that start with !, and ${NAME} inside { } or [ ]"
	}
	return Errorf("the file is not YAML with settings: %s%s", strings.TrimPrefix(err.Error(), "yaml: "), hint)
}

var (
	lineBreak = regexp.MustCompile("\r\n|[\r\n\u0085\u2028\u2029]")
	tagStart  = regexp.MustCompile(`^(&\S+\s+)?!`)
)

// rejectTags also looks at the source, because the parser drops a lone ! without a trace.
func rejectTags(n *yaml.Node, lines [][]rune) error {
	var start string
	from := n.Column - 1
	for i := n.Line - 1; i < min(n.Line+1, len(lines)); i++ { // a tag may follow an anchor on the next line
		rest := lines[i][min(from, len(lines[i])):]
		start, from = start+string(rest[:min(len(rest), 256)])+"\n", 0
	}
	if n.Style&yaml.TaggedStyle != 0 || tagStart.MatchString(start) {
		return Errorf("line %d: YAML reads a leading ! as a tag and drops it; put the whole value in quotes, as in '!row.private'", n.Line)
	}
	for _, child := range n.Content {
		if err := rejectTags(child, lines); err != nil {
			return err
		}
	}
	return nil
}

// ruleKeys are the keys of access rules, each with the advice for an empty value.
var ruleKeys = []struct{ key, advice string }{
	{"visible", `write the rule, or "TRUE" to show all rows that the other rules allow`},
	{"policy", "write the rule, or remove the key to let visible decide"},
	{"write", `write the rule, or "TRUE" to make every visible row writable`},
	{"insert", "write the rule, or remove the key to let write and visible decide"},
	{"update", "write the rule, or remove the key to let write decide"},
	{"delete", "write the rule, or remove the key to let write decide"},
	{"columns", "list the columns, or remove the key to show the default columns"},
	{"hide", "list the columns, or remove the key"},
	{"require", "write the condition, or remove the key to require nothing"},
}

// rejectEmptyRules rejects access rules that are present but empty, which would count as absent.
func rejectEmptyRules(root *yaml.Node) error {
	var lists struct {
		Entities, Queries []map[string]yaml.Node
		Mutations         []map[string]yaml.Node
		Auth              struct {
			JWT     map[string]yaml.Node
			Issuers []map[string]yaml.Node
		}
	}
	_ = root.Decode(&lists)                    // checkKeys reports other shapes
	for _, mutation := range lists.Mutations { // its insert, update and delete are no rules
		maps.DeleteFunc(mutation, func(key string, _ yaml.Node) bool { return key != "require" })
	}
	var errs []error
	for _, declaration := range slices.Concat(lists.Entities, lists.Queries, lists.Mutations, append(lists.Auth.Issuers, lists.Auth.JWT)) {
		for _, rule := range ruleKeys {
			n, present := declaration[rule.key]
			line := n.Line
			if n.Alias != nil {
				n = *n.Alias
			}
			empty := n.ShortTag() == "!!null" || strings.TrimSpace(n.Value) == "" && len(n.Content) == 0
			if present && empty && (rule.key != "hide" || n.Kind != yaml.SequenceNode) { // hide: [] means what it says
				errs = append(errs, Errorf("line %d: %s is empty; %s", line, rule.key, rule.advice))
			}
		}
	}
	return errors.Join(errs...)
}

// defaultOrders makes the first of a query's orders its default. Only the syntax tree knows which
// one that is.
func defaultOrders(root *yaml.Node, settings map[string]any) {
	var file struct{ Queries []struct{ Orders yaml.Node } }
	queries, _ := settings["queries"].([]any)
	if root.Decode(&file) != nil || len(file.Queries) != len(queries) {
		return // checkKeys reports other shapes
	}
	for i, q := range file.Queries {
		if q.Orders.Alias != nil {
			q.Orders = *q.Orders.Alias
		}
		if declared, ok := queries[i].(map[string]any); ok && declared["order"] == nil && len(q.Orders.Content) > 0 {
			declared["order"] = q.Orders.Content[0].Value
		}
	}
}
