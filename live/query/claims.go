package query

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/claims"
	"github.com/tidewire/tidewire/live/row"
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
	left, right operand
	op          op // opIn if right is a list
}

func (c *compiler) valueTest(left operand, o op, right operand) *node {
	t := valueTest{actorPrefix + "?" + strconv.Itoa(len(c.q.tests)), left, right, o}
	for i, side := range []operand{left, right} {
		switch {
		case side.kind == isClock, side.kind == isArray, side.kind == isTyped && side.typ != "text", side.kind == isParam && strings.HasPrefix(side.text, parentPrefix):
			c.fail(side.pos, "this comparison needs a column")
		case side.kind == isParam && !strings.HasPrefix(side.text, actorPrefix):
			t.name = strings.TrimPrefix(t.name, actorPrefix)
			c.param(side, row.Type{}, o == opIn && i == 1)
			p := &c.q.params[slices.IndexFunc(c.q.params, func(p param) bool { return p.name == side.text })]
			p.hint = map[operandKind]row.Kind{isNumber: row.Numeric, isTrue: row.Bool, isFalse: row.Bool}[[]operand{right, left}[i].kind]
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
		same := func(a, b operand) bool { return a.kind == b.kind && a.text == b.text }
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
	left, right := t.left.json(input, actor), t.right.json(input, actor)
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

func (o operand) json(input, actor values) json.RawMessage {
	switch {
	case o.kind == isString, o.kind == isTyped:
		return row.AppendJSON(nil, row.Type{Kind: row.Text}, row.TextValue(o.text))
	case o.kind != isParam:
		return json.RawMessage(strings.ToLower(o.text))
	case strings.HasPrefix(o.text, actorPrefix):
		return actor.claim(o.text)
	}
	return input[o.text]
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
	return (&bound{op: o, exact: true, col: 0, col2: 1}).eval(pair)
}
