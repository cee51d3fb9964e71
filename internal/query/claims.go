package query

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// claim returns the value of a parameter of the actor, or nil.
func (in values) claim(name string) json.RawMessage {
	path, _, err := claims.ScanPath(strings.TrimPrefix(name, actorPrefix))
	if err != nil {
		return nil
	}
	if last := len(path) - 1; last > 0 && path[last] == claims.AsText {
		return claims.Text(descend(claims.FromToken(in, path[0]), path[1:last]))
	}
	return descend(in[path[0]], path[1:])
}

// descend returns the value at a path inside a JSON value, or nil.
func descend(raw json.RawMessage, path []string) json.RawMessage {
	for _, name := range path {
		var members values
		if json.Unmarshal(raw, &members) != nil {
			return nil
		}
		raw = members[name]
	}
	return raw
}

// valueTest is a comparison without a column, such as $actor.role = 'admin'. Its outcome becomes a
// boolean parameter, so actors with different claims and the same outcome share a result.
type valueTest struct {
	name        string
	left, right syntax.Operand
	op          op // opIn if right is a list
}

func (c *compiler) valueTest(left syntax.Operand, o op, right syntax.Operand) *node {
	t := valueTest{actorPrefix + "?" + strconv.Itoa(len(c.q.tests)), left, right, o}
	for i, side := range []syntax.Operand{left, right} {
		switch {
		case side.Kind == syntax.IsClock, side.Kind == syntax.IsArray, side.Kind == syntax.IsTyped && side.Type != "text", side.Kind == syntax.IsParam && strings.HasPrefix(side.Text, parentPrefix):
			c.fail(side.Pos, "this comparison needs a column")
		case side.Kind == syntax.IsParam && !strings.HasPrefix(side.Text, actorPrefix):
			t.name = strings.TrimPrefix(t.name, actorPrefix)
			c.param(side, row.Type{}, o == opIn && i == 1)
			p := &c.q.params[slices.IndexFunc(c.q.params, func(p param) bool { return p.name == side.Text })]
			p.hint = map[syntax.OperandKind]row.Kind{syntax.IsNumber: row.Numeric, syntax.IsTrue: row.Bool, syntax.IsFalse: row.Bool}[[]syntax.Operand{right, left}[i].Kind]
		}
	}
	n := c.leaf(opParam)
	n.arg = arg{param: c.addTest(t), typ: row.Type{Kind: row.Bool}}
	c.noteRead(n.arg.param)
	return n
}

// addTest returns the name of a test in the input. Conditions that are compiled again find their
// tests among those of the first time.
func (c *compiler) addTest(t valueTest) string {
	if c.repeats || c.excerpt() != nil {
		same := func(a, b syntax.Operand) bool { return a.Kind == b.Kind && a.Text == b.Text }
		for _, known := range c.q.tests {
			if known.op == t.op && same(known.left, t.left) && same(known.right, t.right) {
				return known.name
			}
		}
	}
	c.q.tests = append(c.q.tests, t)
	return t.name
}

// decide returns the outcome as JSON.
func (t valueTest) decide(input, actor values) string {
	left, right := operandJSON(t.left, input, actor), operandJSON(t.right, input, actor)
	out := False
	if t.op != opIn {
		out = compareJSON(left, t.op, right)
	} else {
		var items []json.RawMessage
		if json.Unmarshal(right, &items) != nil || items == nil { // providers send a single value bare
			items = []json.RawMessage{right}
		}
		for _, item := range items {
			out = max(out, compareJSON(left, opEq, item))
		}
	}
	return [...]string{"false", "null", "true"}[out]
}

func operandJSON(o syntax.Operand, input, actor values) json.RawMessage {
	switch {
	case o.Kind == syntax.IsString, o.Kind == syntax.IsTyped:
		return row.AppendJSON(nil, row.Type{Kind: row.Text}, row.TextValue(o.Text))
	case o.Kind != syntax.IsParam:
		return json.RawMessage(strings.ToLower(o.Text))
	case strings.HasPrefix(o.Text, actorPrefix):
		return actor.claim(o.Text)
	}
	return input[o.Text]
}

// compareJSON compares two scalars. Text beside a number or a boolean is read as one. If that
// fails, the outcome is unknown, so that neither the test nor its negation allows anything.
func compareJSON(left json.RawMessage, o op, right json.RawMessage) Truth {
	texts, kind := [2]string{cmp.Or(string(left), "null"), cmp.Or(string(right), "null")}, row.Text
	if slices.Contains(texts[:], "null") {
		if o == opDistinct || o == opNotDistinct {
			return truth((texts[0] == texts[1]) == (o == opNotDistinct))
		}
		return Unknown
	}
	for i, text := range texts {
		if text == "true" || text == "false" {
			kind = row.Bool
		} else if json.Unmarshal([]byte(text), &texts[i]) != nil {
			kind = row.Numeric
		}
	}
	pair := make(row.Row, 2)
	for i, text := range texts {
		var err error
		if pair[i], err = row.ParseText(row.Type{Kind: kind}, text); err != nil || kind == row.Numeric && !strings.ContainsAny(text, "0123456789") {
			return Unknown
		}
	}
	return (&bound{boundTest: boundTest{op: o, exact: true, col: 0, col2: 1}}).eval(pair)
}
