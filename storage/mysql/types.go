package mysql

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

// charsets are those in which the adapter can read the log. A column that is no text has none.
var charsets = []string{"", "binary", "utf8mb4", "utf8mb3", "utf8", "ascii", "latin1"}

// typeOf takes a column's data_type and column_type, as in information_schema.
func typeOf(kind, declared string) row.Type {
	t := row.Type{Engine: row.MySQL, Kind: row.Opaque, Name: kind}
	switch kind {
	case "tinyint", "smallint", "mediumint", "int", "bigint", "year", "bit":
		t.Kind = row.Int
		t.Bits = 32
		if kind == "bigint" || kind == "bit" || kind == "int" && strings.Contains(declared, "unsigned") {
			t.Bits = 64
		}
		if declared == "tinyint(1)" || declared == "bit(1)" {
			t.Kind = row.Bool
			t.Bits = 0
		}
		if declared == "tinyint(1)" {
			t.Name = "boolean" // MySQL's other name for it says what clients must send.
		}
	case "float":
		t.Kind = row.Float
		t.Bits = 32
	case "double":
		t.Kind = row.Float
		t.Bits = 64
	case "decimal":
		t.Kind = row.Numeric
	// MariaDB sorts a UUID by its parts in reverse, which only the database knows, as with a
	// locale.
	case "char", "varchar", "tinytext", "text", "mediumtext", "longtext", "uuid":
		t.Kind = row.Text
		t.Collation = row.Locale
	case "date":
		t.Kind = row.Date
		t.ZeroIsNull = true
	case "datetime", "timestamp":
		t.Kind = row.Timestamp
		t = t.AsUTC()
		t.ZeroIsNull = kind == "datetime"
	case "json":
		t.Kind = row.JSON
	case "enum":
		if strings.Contains(declared, lostCharacter) { // Like a SET, it is then only a text.
			break
		}
		t.Kind = row.Enum
		t.Name = declared
		t.Labels = labelsOf(declared)
	case "time", "set", "inet4", "inet6":
	default: // Binary strings, geometries and vectors.
		t.Kind = row.Bytes
	}
	return t
}

var (
	quotedLabel  = regexp.MustCompile(`'((?:[^']|'')*)'`)
	labelEscapes = strings.NewReplacer(`''`, `'`, `\\`, `\`, `\n`, "\n", `\r`, "\r", `\0`, "\x00")
)

// lostCharacter is what the catalog has in place of each character of four bytes, such as an emoji.
// Only a row can show what a label with it really is.
const lostCharacter = "?"

// labelsOf returns the labels of an ENUM or a SET.
func labelsOf(declared string) (labels []string) {
	for _, match := range quotedLabel.FindAllStringSubmatch(declared, -1) {
		labels = append(labels, labelEscapes.Replace(match[1]))
	}
	return labels
}

// storedColumn is what the log leaves out about the values of a column.
type storedColumn struct {
	// unsignedBits is the width of an unsigned integer, which the log may have as a negative one.
	unsignedBits int
	// width is the length of a binary string whose trailing zero bytes the log drops.
	width     int
	charset   string
	members   []string // of a SET
	labels    []string // of an ENUM
	isVirtual bool     // The column is generated, and not stored.
}

var (
	integerBits = map[string]int{"tinyint": 8, "smallint": 16, "mediumint": 24, "int": 32, "bigint": 64}
	fixedWidths = map[string]int{"uuid": 16, "inet6": 16, "inet4": 4}
)

func storedAs(kind, declared, charset string) storedColumn {
	s := storedColumn{width: fixedWidths[kind], charset: charset}
	switch {
	case kind == "binary":
		_, _ = fmt.Sscanf(declared, "binary(%d)", &s.width) // The catalog always has the length.
	case kind == "set":
		s.members = labelsOf(declared)
	case kind == "enum":
		s.labels = labelsOf(declared)
	case kind == "bit":
		s.unsignedBits = 64
	case strings.Contains(declared, " unsigned"):
		s.unsignedBits = integerBits[kind]
	}
	return s
}
