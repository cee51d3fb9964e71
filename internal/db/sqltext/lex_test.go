package sqltext_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

const (
	postgres  = sqltext.PostgreSQL
	sqlite    = sqltext.SQLite
	condition = sqltext.Condition
)

var kinds = map[sqltext.Kind]string{
	sqltext.Word: "word", sqltext.QuotedName: "name", sqltext.String: "string", sqltext.Number: "number",
	sqltext.Param: "param", sqltext.Comment: "comment",
}

// describe writes symbols as they are, and other tokens as kind(text).
func describe(tokens []sqltext.Token) string {
	var parts []string
	for _, token := range tokens {
		if token.Kind == sqltext.Symbol {
			parts = append(parts, token.Text)
		} else {
			parts = append(parts, kinds[token.Kind]+"("+token.Text+")")
		}
	}
	return strings.Join(parts, " ")
}

var valid = []struct {
	dialect    sqltext.Dialect
	text, want string
}{
	{postgres, " \t\r\n\f", ""},
	{postgres, "price$usd = größe", "word(price$usd) = word(größe)"},
	{sqlite, "price$usd", "word(price$usd)"},
	{condition, "IN$ids", "word(IN) param(ids)"},
	{postgres, "/* a /* b */ it's */ id", "comment(/* a /* b */ it's */) word(id)"},
	{sqlite, "/* a /* b */ id", "comment(/* a /* b */) word(id)"},
	{postgres, "/*/ */-- a\rb", "comment(/*/ */) comment(-- a) word(b)"},
	{sqlite, "-- a\rb\nc--", "comment(-- a\rb) word(c) comment(--)"},
	{postgres, `E'it''s \' x' e'\\'`, `string(E'it''s \' x') string(e'\\')`},
	{postgres, `LIKE'\'`, `word(LIKE) string(\)`},
	{sqlite, `E'\'`, `word(E) string(\)`},
	{condition, `'it''s' '' "a""b"`, `string(it's) string() name(a"b)`},
	{postgres, "$$a'$b$$ $é1$ $$ $é1$", "string(a'$b) string( $$ )"},
	{sqlite, "$a$b", "param(a) param(b)"},
	{sqlite, "[a \"b] `c``d`", "name(a \"b) name(c`d)"},
	{postgres, "a[1]", "word(a) [ number(1) ]"},
	{postgres, "$1.a $now.ms. $", "param(1) . word(a) param(now.ms) . param()"},
	{postgres, `$actor."o"."a b" $actor.x:y::int`, `param(actor.o."a b") param(actor.x:y) :: word(int)`},
	{sqlite, "1 1. .5 1.5e-3 0x1F 1e+", "number(1) number(1.) number(.5) number(1.5e-3) number(0x1F) number(1e) +"},
	{postgres, "!~~* ?| =- ->> #>> </**/", "!~~* ?| = - ->> #>> < comment(/**/)"},
	{sqlite, "<@a=?||", "< @ word(a) = ? ||"},
	{condition, "<@ <= ==", "<@ <= = ="},
}

func TestLex(t *testing.T) {
	for _, c := range valid {
		tokens, err := sqltext.Lex(c.text, c.dialect)
		if got := describe(tokens); got != c.want || err != nil {
			t.Errorf("Lex(%q, %d) = %s, %v; want %s", c.text, c.dialect, got, err, c.want)
		}
	}
}

func TestLexReturnsTheTokensBeforeAnError(t *testing.T) {
	for _, c := range []struct {
		dialect    sqltext.Dialect
		text, want string
	}{
		{condition, `'b''`, "quote"},
		{postgres, `"b`, "quote"},
		{postgres, `E'b\'`, "quote"},
		{postgres, `$x$ $y$`, "unterminated $x$"},
		{postgres, `/* /* */`, "comment"},
		{sqlite, `/*/`, "comment"},
		{sqlite, `[b`, "quote"},
		{sqlite, "`b", "quote"},
		{condition, `$actor.b.`, "expected a claim"},
	} {
		tokens, err := sqltext.Lex("a "+c.text, c.dialect)
		invalid, ok := errors.AsType[*sqltext.Error](err)
		if !ok || invalid.Pos != 2 || !strings.Contains(invalid.Message, c.want) || describe(tokens) != "word(a)" {
			t.Errorf("Lex(%q, %d) = %s, %#v; want %q at 2", c.text, c.dialect, describe(tokens), err, c.want)
		}
	}
}

// Tokens cover all but white space, each is the same token by itself, and any text can be quoted.
func FuzzLex(f *testing.F) {
	for _, c := range valid {
		f.Add(c.text, uint8(c.dialect))
	}
	f.Fuzz(func(t *testing.T, text string, choice uint8) {
		dialect := sqltext.Dialect(choice % 3)
		tokens, err := sqltext.Lex(text, dialect)
		end := 0
		wantSpaceUntil := func(pos int) {
			if strings.Trim(text[end:pos], " \t\r\n\f") != "" {
				t.Fatalf("%q is in no token", text[end:pos])
			}
		}
		for _, token := range tokens {
			wantSpaceUntil(token.Pos)
			end = token.End()
			if text[token.Pos:end] != token.Raw {
				t.Fatalf("%+v is not at its position", token)
			}
			token.Pos = 0
			if alone, _ := sqltext.Lex(token.Raw, dialect); len(alone) != 1 || alone[0] != token {
				t.Fatalf("%+v by itself is %+v", token, alone)
			}
		}
		if invalid, ok := errors.AsType[*sqltext.Error](err); ok {
			wantSpaceUntil(invalid.Pos)
		} else {
			wantSpaceUntil(len(text))
		}
		if name, _ := sqltext.Lex(sqltext.Quote(text), dialect); describe(name) != "name("+text+")" {
			t.Fatalf("Quote(%q) is read as %s", text, describe(name))
		}
	})
}
