package query

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// Bounds of an input.
const (
	MaxInput   = 16 << 10 // bytes
	maxList    = 1000
	defaultMax = 4096 // bytes of a text
	defaultLen = 64   // of a list
)

// actorPrefix begins the names of parameters that come from the actor.
const actorPrefix = "actor."

// Input is an input of a query in canonical form. Inputs with the same parameters are equal,
// whatever their order, spaces and spelling were. It can be a map key.
type Input struct {
	// Text is the canonical JSON, with the actor's attributes. Inputs are the same if the names of
	// the queries and the Texts are equal; equal Hashes are not enough.
	Text string
	// Hash is the first 64 bits of SHA-256 of the name, a zero byte, and Text.
	Hash uint64
}

// values are the parameters of an [Input].
type values map[string]json.RawMessage

// values is small enough to be inlined, so the map can stay on the caller's stack.
func (in Input) values() (values, error) {
	v := values{}
	return v, v.read(in.Text)
}

// read fills empty values from the text of an [Input].
func (in values) read(text string) error {
	if in.readPlain([]byte(text)) {
		return nil
	}
	clear(in)
	members, err := ObjectUpTo([]byte(text), math.MaxInt)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInput, err)
	}
	maps.Copy(in, members)
	return nil
}

// Params returns the names of the parameters of the query.
func (q *Query) Params() []string {
	var names []string
	for _, p := range q.params {
		names = append(names, p.name)
	}
	return names
}

// InputParam is a parameter that a client may give.
type InputParam struct {
	Name           string
	Type           row.Type // of a list, that of its items
	List, Optional bool
}

// InputParams returns the parameters that clients give, by name. Those of the actor are not among
// them.
func (q *Query) InputParams() []InputParam {
	var out []InputParam
	for _, p := range q.params {
		if !strings.HasPrefix(p.name, actorPrefix) {
			out = append(out, InputParam{p.name, p.typ, p.list, p.spec.Optional || p.spec.Default != nil})
		}
	}
	return out
}

// tokenMember is reserved for what policies see of the token itself.
const tokenMember = claims.TokenMember

// Attributes returns what $actor parameters are read from: the claims of an actor, and the id,
// which is null for an anonymous one. What a token says of itself is left out, so that another
// token of the same actor is no other actor.
func Attributes(id string, claims map[string]any) json.RawMessage {
	all := maps.Clone(claims)
	if all == nil {
		all = map[string]any{}
	}
	for _, claim := range []string{"exp", "iat", "jti", "nbf", tokenMember} {
		delete(all, claim)
	}
	all["id"] = id
	if id == "" {
		all["id"] = nil
	}
	raw, err := json.Marshal(all)
	if err != nil { // claims that a token cannot have
		return json.RawMessage(`{}`)
	}
	return raw
}

// Input checks the input of a client and the attributes of its actor. Each is a JSON object or
// empty. Attributes that the query does not use are ignored. The error of a bad input wraps
// [ErrInput].
func (q *Query) Input(input, actor json.RawMessage) (Input, error) {
	in, err := q.canonical(input, actor)
	if err != nil {
		return Input{}, fmt.Errorf("%w: query %q: %w", ErrInput, q.Definition.Name, err)
	}
	return in, nil
}

func (q *Query) canonical(input, actor json.RawMessage) (Input, error) {
	capacities := q.Capacities
	if len(input) > MaxInput && len(capacities) == 0 {
		return Input{}, fmt.Errorf("larger than %d bytes", MaxInput)
	}
	given, err := ObjectUpTo(input, max(MaxParams, len(q.params)))
	if err != nil {
		return Input{}, err
	}
	attributes, err := ObjectUpTo(actor, math.MaxInt)
	if err != nil {
		return Input{}, fmt.Errorf("actor: %w", err)
	}
	text, checked := []byte{'{'}, values{}
	for i := range q.params {
		p := q.params[i]
		p.spec.Max = cmp.Or(capacities[p.name], p.spec.Max)
		var raw json.RawMessage
		var ok bool
		if strings.HasPrefix(p.name, actorPrefix) {
			raw, ok = values(attributes).claim(p.name), true
		} else {
			raw, ok = given[p.name]
			delete(given, p.name)
		}
		if !ok {
			if !p.spec.Optional && p.spec.Default == nil {
				return Input{}, fmt.Errorf("parameter %s is missing", p.name)
			}
			raw = p.spec.Default
		}
		canonical, err := p.canonical(raw)
		if err != nil {
			return Input{}, fmt.Errorf("parameter %s: %w", p.name, err)
		}
		if len(text) > 1 {
			text = append(text, ',')
		}
		text = row.AppendJSON(text, row.Type{Kind: row.Text}, row.TextValue(p.name))
		text = append(append(text, ':'), canonical...)
		checked[p.name] = canonical
	}
	for _, t := range q.tests {
		if len(text) > 1 {
			text = append(text, ',')
		}
		text = fmt.Appendf(text, "%q:%s", t.name, t.decide(checked, attributes))
	}
	for name := range given {
		return Input{}, fmt.Errorf("the query has no parameter %.64q", name)
	}
	in := Input{Text: string(append(text, '}'))}
	name := q.Definition.Name
	if w := q.Definition.window; w != (Window{}) {
		name += w.label()
	}
	sum := sha256.Sum256([]byte(name + "\x00" + in.Text))
	in.Hash = binary.BigEndian.Uint64(sum[:])
	return in, nil
}

// Object reads the members of an input, which is a JSON object or empty.
func Object(raw json.RawMessage) (map[string]json.RawMessage, error) {
	return ObjectUpTo(raw, MaxParams)
}

// ObjectUpTo reads the members of a JSON object, which may share the memory of raw. It refuses more
// than most of them, and repeated names.
func ObjectUpTo(raw json.RawMessage, most int) (map[string]json.RawMessage, error) {
	if members := (values{}); members.readPlain(raw) && len(members) <= most {
		return members, nil
	}
	out := map[string]json.RawMessage{}
	if raw = bytes.TrimSpace(raw); len(raw) == 0 || string(raw) == "null" {
		return out, nil
	}
	d := json.NewDecoder(bytes.NewReader(raw))
	if t, err := d.Token(); err != nil || t != json.Delim('{') {
		return nil, errors.New("an input is a JSON object")
	}
	for d.More() {
		t, err := d.Token()
		if err != nil {
			return nil, errors.New("not valid JSON")
		}
		name := t.(string)
		if _, twice := out[name]; twice {
			return nil, fmt.Errorf("parameter %.64q is given twice", name)
		}
		var v json.RawMessage
		if err := d.Decode(&v); err != nil {
			return nil, errors.New("not valid JSON")
		}
		if out[name] = v; len(out) > most {
			return nil, fmt.Errorf("more than %d parameters", most)
		}
	}
	if _, err := d.Token(); err != nil {
		return nil, errors.New("not valid JSON")
	}
	if _, err := d.Token(); err != io.EOF {
		return nil, errors.New("not valid JSON")
	}
	return out, nil
}

// canonical returns a value in canonical form.
func (p *param) canonical(raw json.RawMessage) (json.RawMessage, error) {
	raw = bytes.TrimSpace(raw)
	if len(raw) == 0 || string(raw) == "null" {
		return json.RawMessage("null"), nil
	}
	if !p.list {
		return p.scalar(nil, raw)
	}
	var items []json.RawMessage
	if raw[0] != '[' || json.Unmarshal(raw, &items) != nil {
		return nil, errors.New("a list is expected")
	}
	if limit := p.max(defaultLen); len(items) > limit {
		return nil, fmt.Errorf("more than %d values", limit)
	}
	out := []byte{'['}
	for i, item := range items {
		if i > 0 {
			out = append(out, ',')
		}
		var err error
		if out, err = p.scalar(out, item); err != nil {
			return nil, err
		}
	}
	return append(out, ']'), nil
}

// inputType returns the type of a parameter once all conditions are compiled.
func (p *param) inputType() row.Type {
	switch {
	case p.known:
		return p.typ
	case strings.HasPrefix(p.name, actorPrefix): // It is only tested for NULL, so it may be anything.
		return row.Type{Kind: row.JSON}
	}
	return row.Type{Kind: cmp.Or(p.hint, row.Text)}
}

func (p *param) max(zero int) int {
	if p.spec.Max > 0 {
		return p.spec.Max
	}
	if p.list && strings.HasPrefix(p.name, actorPrefix) {
		return maxList
	}
	return zero
}

func (p *param) scalar(dst []byte, raw json.RawMessage) ([]byte, error) {
	v, err := row.ParseJSON(p.typ, raw)
	if err != nil && p.spec.Type == "timestamp" && isInstant(raw) {
		return nil, fmt.Errorf("%w; leave out the zone, or declare the input as timestamptz", err)
	}
	if err != nil {
		return nil, err
	}
	if v, err = p.check(v); err != nil {
		return nil, err
	}
	if k := v.Kind(); k == row.Numeric || k == row.Float { // 1.50 is 1.5
		v = row.Canonical(v, row.C)
		if v.Kind() == row.Int && p.typ.Kind == row.Numeric {
			v, err = row.ParseText(p.typ, v.String())
		}
	}
	return row.AppendJSON(dst, p.typ, v), err
}

// check checks a value against its bounds and, because SQLite would accept anything, against its
// declared type.
func (p *param) check(v row.Value) (row.Value, error) {
	kind := v.Kind()
	if kind == row.Text || kind == row.Opaque {
		limit := defaultMax
		if !p.list {
			limit = p.max(defaultMax)
		}
		if len(v.Text()) > limit {
			return v, fmt.Errorf("longer than %d bytes", limit)
		}
		if !row.Valid(v.Text()) {
			return v, errors.New("a string cannot contain NUL characters")
		}
	}
	if p.stored {
		return v, nil
	}
	err := declared(p.typ, v)
	if err != nil && p.takesInstants && kind == row.Text {
		if _, isTime := timeformat.ParseZoneless(v.Text()); isTime {
			return v, nil
		}
	}
	return v, err
}

// declared returns an error if SQLite would store a value in a column that does not promise it.
func declared(t row.Type, v row.Value) error {
	if !isDynamic(t) || v.IsNull() {
		return nil
	}
	kind, ok := v.Kind(), true
	switch t.Kind {
	case row.Bool:
		ok = kind == row.Int && (v.Int() == 0 || v.Int() == 1)
	case row.Int:
		ok = kind == row.Int
	case row.Float:
		ok = kind == row.Int || kind == row.Float
	case row.Text:
		ok = kind == row.Text
	case row.Bytes:
		ok = kind == row.Bytes
	}
	if !ok {
		return fmt.Errorf("%s is expected", t.Kind)
	}
	return nil
}

// ParseValue reads a value that a client wants to write to a column of the type.
func ParseValue(t row.Type, raw json.RawMessage) (row.Value, error) {
	v, err := row.ParseJSON(t, raw)
	if err != nil {
		return v, err
	}
	if k := v.Kind(); (k == row.Text || k == row.JSON || k == row.Opaque || k == row.Enum) && !row.Valid(v.Text()) {
		return v, errors.New("a string cannot contain NUL characters or invalid UTF-8")
	}
	if v.IsPartialDate() {
		return v, errors.New("a date cannot have a zero as its year, month or day")
	}
	if t.Numbers() {
		number := row.Type{Engine: row.SQLite, Kind: row.Float}
		if v, err := row.ParseJSON(number, raw); err != nil || declared(number, v) != nil {
			return v, errors.New("a number is expected")
		}
	}
	return v, declared(t, v)
}

// paramTypes are the types of declared parameters. For SQLite, the second map replaces some of
// them.
var (
	paramTypes = map[string]row.Kind{
		"bool": row.Bool, "int": row.Int, "number": row.Numeric, "text": row.Text, "uuid": row.UUID, "date": row.Date, "timestamp": row.Timestamp,
		"timestamptz": row.TimestampTZ, "bytes": row.Bytes,
	}
	sqliteParamTypes = map[string]row.Kind{"bool": row.Bool, "int": row.Int, "number": row.Float, "bytes": row.Bytes}
)

func (c *compiler) declare() error {
	if c.root != nil {
		return nil
	}
	if x := c.excerpt(); x != nil {
		c.q.params = slices.Clone(x.whole.params)
		c.q.tests = slices.Clone(x.whole.tests)
		return nil
	}
	if l := lenderOf(&c.catalog); l != nil { // Its includes read the input by these names.
		c.q.params = slices.Clone(l.whole.params)
		c.q.tests = slices.Clone(l.whole.tests)
		c.repeats = true
		return nil
	}
	if len(c.q.Definition.Input) > MaxParams {
		return fmt.Errorf("more than %d parameters", MaxParams)
	}
	for _, name := range slices.Sorted(maps.Keys(c.q.Definition.Input)) {
		spec := c.q.Definition.Input[name]
		p := param{name: name, spec: spec, list: spec.List}
		rest, actor := strings.CutPrefix(name, actorPrefix)
		if path, n, err := claims.ScanPath(rest); actor && err == nil && n == len(rest) {
			p.name = actorPrefix + claims.FormatPath(path)
		} else if name == "" || len(name) > 64 || strings.Contains(strings.TrimPrefix(name, actorPrefix), ".") || digit(name[0]) ||
			strings.IndexFunc(name, func(r rune) bool { return r >= 0x80 || !wordByte(byte(r)) && r != '.' }) >= 0 {
			return fmt.Errorf("parameter %.64q: a name is letters, digits and _", name)
		}
		if spec.Max < 0 || spec.List && spec.Max > maxList || spec.Max > MaxInput {
			return fmt.Errorf("parameter %s: max is too large", name)
		}
		if spec.Type != "" {
			kind, ok := paramTypes[spec.Type]
			if !ok {
				return fmt.Errorf("parameter %s: type %.32q is not bool, int, number, text, uuid, date, timestamp, timestamptz or bytes", name, spec.Type)
			}
			p.typ, p.known = row.Type{Kind: kind}, true
			if kind, ok := sqliteParamTypes[spec.Type]; ok && c.q.dialect().DynamicTypes {
				p.typ = row.Type{Kind: kind, Engine: row.SQLite}
			}
		}
		c.q.params = append(c.q.params, p)
	}
	return nil
}

// param notes that a parameter is compared with a column of the type.
func (c *compiler) param(o syntax.Operand, t row.Type, list bool) arg {
	name := o.Text
	if c.nested != nil && strings.HasPrefix(name, parentPrefix) && c.part != "entity" && (!list || c.part == "by") {
		return c.parentParam(o, t)
	}
	if c.part != "where" && !strings.HasPrefix(name, actorPrefix) {
		c.fail(o.Pos, inputInAccessRule, name)
	}
	params := c.q.params
	i := slices.IndexFunc(params, func(p param) bool { return p.name == name })
	if i < 0 {
		actor := strings.HasPrefix(name, actorPrefix)
		ofFilter := c.q.Definition.window.filter != "" && strings.HasPrefix(name, filterPrefix)
		if !actor && !ofFilter && (strings.ContainsRune(name, '.') || len(name) > 64) {
			c.fail(o.Pos, misnamedParam)
		}
		if len(params) == MaxParams*c.scale() {
			c.fail(o.Pos, "more than %d parameters", MaxParams*c.scale())
		}
		i = len(params)
		params = append(params, param{name: name, list: list, spec: Param{Optional: actor}})
	}
	p := &params[i]
	if _, declared := c.q.Definition.Input[name]; list && !p.known && !declared {
		p.list = true // $ids IS NULL came first
	}
	if p.list != list && t.Kind != row.Null {
		c.fail(o.Pos, "parameter $%s is used as a list and as a value", name)
	}
	if t.Kind != row.Null && !p.known {
		p.typ, p.known = wide(t), true
		if isDynamic(t) && t.Kind == row.JSON {
			p.typ.Kind = row.Dynamic
		}
	}
	p.used = true
	c.q.params = params
	c.noteRead(name)
	return arg{param: name, typ: wide(t)}
}

func (c *compiler) finishParams() error {
	if c.root != nil {
		return nil
	}
	slices.SortFunc(c.q.params, func(a, b param) int { return strings.Compare(a.name, b.name) })
	for i := range c.q.params {
		p := &c.q.params[i]
		p.typ = p.inputType()
		if !p.used {
			return fmt.Errorf("parameter %s is declared and not used", p.name)
		}
		if p.spec.Default != nil {
			if _, err := p.canonical(p.spec.Default); err != nil {
				return fmt.Errorf("parameter %s: default: %w", p.name, err)
			}
		}
	}
	return nil
}

// resolve returns the value of an argument.
func (in values) resolve(a arg) (row.Value, error) {
	if a.param == "" {
		return a.value, nil
	}
	return a.parse(in[a.param])
}

// parse returns the value that a parameter's JSON has as this argument.
func (a arg) parse(raw json.RawMessage) (row.Value, error) {
	v, err := row.ParseJSON(a.typ, raw)
	if err == nil && isDynamic(a.typ) {
		v, err = applyAffinity(v, a.typ)
	}
	if err != nil {
		return v, fmt.Errorf("%w: parameter %s: %w", ErrInput, a.param, err)
	}
	if a.substring && !v.IsNull() {
		v = row.TextValue(substringPattern(v.Text()))
	}
	if a.isDay {
		v = asDay(v)
	}
	if a.words {
		v = searchQuery(a, v.Text())
	}
	return v, nil
}

func (in values) list(a arg) ([]row.Value, bool, error) {
	raw := in[a.param]
	if string(raw) == "null" {
		return nil, false, nil
	}
	var items []json.RawMessage
	if err := json.Unmarshal(raw, &items); err != nil {
		return nil, false, fmt.Errorf("%w: parameter %s: a list is expected", ErrInput, a.param)
	}
	var out []row.Value
	for _, item := range items {
		v, err := a.parse(item)
		if err != nil {
			return nil, false, err
		}
		out = append(out, v)
	}
	return out, true, nil
}

// OnlyParams returns the canonical text of an input with the named parameters alone.
func OnlyParams(input string, names []string) (string, error) {
	if len(names) == 0 {
		return "{}", nil
	}
	all, err := Input{Text: input}.values()
	if err != nil {
		return "", fmt.Errorf("query: reading an input: %w", err)
	}
	text := []byte{'{'}
	for i, name := range names {
		if all[name] == nil {
			return "", fmt.Errorf("query: the input lacks parameter %s", name)
		}
		if i > 0 {
			text = append(text, ',')
		}
		text = row.AppendJSON(text, row.Type{Kind: row.Text}, row.TextValue(name))
		text = append(text, ':')
		text = append(text, all[name]...)
	}
	return string(append(text, '}')), nil
}
