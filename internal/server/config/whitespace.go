package config

import (
	"bytes"
	"fmt"
	"regexp"
	"unicode/utf8"
)

// maxSuspects bounds how often explainWhitespace reads a file again.
const maxSuspects = 10

var (
	tabIndent = regexp.MustCompile(`^[ \t]*\t`)
	// invisible matches the spaces that are not ASCII, and characters without a width.
	invisible = regexp.MustCompile(`[\x{a0}\x{2000}-\x{200d}\x{202f}\x{205f}\x{2060}\x{3000}]`)
	// structure matches a line up to where its value begins: indentation, key, colon and spaces.
	structure = regexp.MustCompile(`^[\p{Zs}\p{Cf}\t-]*(?:[\w.-]+[\p{Zs}\p{Cf}]*:[\p{Zs}\p{Cf}]*)?`)
)

// explainWhitespace replaces an error that a tab or an invisible character has caused, since YAML's
// own names neither. Both are legal within values, so a line is blamed only if read, which gave the
// error, gives another result once that line and those before it have plain spaces.
func explainWhitespace(file []byte, err error, read func([]byte) error) error {
	lines := bytes.SplitAfter(file, []byte("\n"))
	suspects := 0
	for i, line := range lines {
		start := structure.Find(line)
		var problem string
		if found := invisible.Find(start); found != nil {
			char, _ := utf8.DecodeRune(found)
			problem = fmt.Sprintf("has the invisible character %U, which YAML does not read as a space; type that part again", char)
		} else if tabIndent.Match(start) {
			problem = "is indented with a tab; YAML needs spaces"
		} else {
			continue
		}
		plain := bytes.ReplaceAll(invisible.ReplaceAll(start, []byte(" ")), []byte("\t"), []byte("  "))
		lines[i] = append(plain, line[len(start):]...)
		if again := read(bytes.Join(lines, nil)); again == nil || again.Error() != err.Error() {
			return Errorf("line %d %s", i+1, problem)
		}
		suspects++
		if suspects == maxSuspects {
			break
		}
	}
	return err
}
