package config

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/tidewire/tidewire/wire"
)

// maxImports bounds the imported files. All files together have at most maxConfigBytes.
const maxImports = 1000

// importable are the lists that an imported file can add to. Settings stay in the main file, so
// that no file overrides another.
var importable = []string{"channels", "documents", "durable_streams", "entities", "mutations", "objects", "queries", "rules", "sets"}

// File is an imported file.
type File struct {
	Path string
	Data []byte
}

// ReadImports returns the files that a configuration file imports, directly or not, in the order in
// which their declarations follow its own. A file that is imported twice is read once.
func ReadImports(path string, data []byte) ([]File, error) {
	r := importReader{seen: map[string]bool{}, bytes: len(data)}
	err := r.follow(File{path, data}, nil)
	return r.files, err
}

type importReader struct {
	files []File
	seen  map[string]bool
	bytes int
}

// identityOf returns the same for all paths of one file.
func identityOf(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	return path
}

// patternsOf returns the values of a file's key import. [Decode] reports what is malformed.
func patternsOf(data []byte) (patterns []string, line int) {
	var root struct{ Import yaml.Node }
	if yaml.Unmarshal(data, &root) != nil {
		return nil, 0
	}
	var one string
	if root.Import.Decode(&one) == nil && one != "" {
		return []string{one}, root.Import.Line
	}
	_ = root.Import.Decode(&patterns)
	return patterns, root.Import.Line
}

// follow reads what a file imports. importers are the paths that have led to it.
func (r *importReader) follow(f File, importers []string) error {
	importers = append(slices.Clip(importers), f.Path)
	patterns, line := patternsOf(f.Data)
	for _, pattern := range patterns {
		paths, err := matchesOf(pattern, f.Path)
		if err != nil {
			return Errorf("%s: import: %v (line %d)", f.Path, err, line)
		}
		for _, path := range paths {
			imported, err := r.read(path, importers)
			if err != nil {
				return Errorf("%s: import: %v (line %d)", f.Path, err, line)
			}
			if imported == nil {
				continue
			}
			if err := r.follow(*imported, importers); err != nil {
				return err
			}
		}
	}
	return nil
}

// matchesOf returns the files that a pattern names. Only its last part may have wildcards. As in a
// shell, they skip hidden files, such as those of editors, and they skip the importer itself.
func matchesOf(pattern, importer string) (paths []string, err error) {
	if strings.ContainsAny(filepath.Dir(pattern), "*?") {
		return nil, fmt.Errorf("%s has a wildcard in a folder; list each folder, as in [a/*.yaml, b/*.yaml]", pattern)
	}
	if !filepath.IsAbs(pattern) {
		pattern = filepath.Join(filepath.Dir(importer), pattern)
	}
	folder, name := filepath.Dir(pattern), filepath.Base(pattern)
	if !strings.ContainsAny(name, "*?") {
		return []string{pattern}, nil
	}
	entries, err := os.ReadDir(folder)
	if err != nil {
		return nil, fmt.Errorf("%w; paths are relative to the importing file", err)
	}
	for _, entry := range entries {
		path := filepath.Join(folder, entry.Name())
		matches, _ := filepath.Match(name, entry.Name()) // A malformed pattern matches nothing.
		if matches && !entry.IsDir() && !strings.HasPrefix(entry.Name(), ".") && identityOf(path) != identityOf(importer) {
			paths = append(paths, path)
		}
	}
	if paths == nil {
		return nil, fmt.Errorf("no file matches %s; correct the pattern, or remove it", pattern)
	}
	return paths, nil
}

// read returns nil for a file that has been read before.
func (r *importReader) read(path string, importers []string) (*File, error) {
	identity := identityOf(path)
	if i := slices.IndexFunc(importers, func(importer string) bool { return identityOf(importer) == identity }); i >= 0 {
		return nil, fmt.Errorf("the files form a cycle, %s -> %s; remove this import, since every file can use the declarations of all others",
			strings.Join(importers[i:], " -> "), path)
	}
	if r.seen[identity] {
		return nil, nil
	}
	r.seen[identity] = true
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("%w; paths are relative to the importing file", err)
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a file; to import a folder, add /*.yaml", path)
	}
	r.bytes += int(info.Size())
	if r.bytes > maxConfigBytes || len(r.files) == maxImports {
		return nil, fmt.Errorf("a configuration has at most %d imported files, and %d bytes in all", maxImports, maxConfigBytes)
	}
	data, err := os.ReadFile(path)
	r.files = append(r.files, File{path, data})
	return &File{path, data}, err
}

// parseImported returns the lists of an imported file.
func parseImported(data []byte, getenv func(string) string) (map[string]any, error) {
	settings, err := parseChecked(data, getenv)
	if err != nil {
		return nil, err
	}
	if len(settings) == 0 { // It may be about to be written, and a reload would drop its declarations.
		return nil, Errorf("the file has no declarations; add some, or remove it")
	}
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		if key != "import" && !slices.Contains(importable, key) {
			return nil, Errorf("%s belongs in the main file; an imported one has only import, %s", key, strings.Join(importable, ", "))
		}
	}
	return settings, nil
}

// addImports appends the declarations of the imported files to the settings of the main one.
func addImports(settings map[string]any, main []byte, imports []File, getenv func(string) string) error {
	for _, f := range imports {
		added, err := parseImported(f.Data, getenv)
		if err != nil {
			err = explainWhitespace(f.Data, err, func(data []byte) error {
				_, err := parseImported(data, getenv)
				return err
			})
			return Errorf("in %s: %s", f.Path, wire.AsError(Locate(err, f.Data, getenv, nil)).Message)
		}
		for _, key := range importable {
			if items, present := added[key].([]any); present {
				earlier, _ := settings[key].([]any)
				settings[key] = append(earlier, items...)
			} else if added[key] != nil {
				return Errorf("in %s: %s is not a list; begin each item with \"- \"", f.Path, key)
			}
		}
	}
	if imports == nil {
		return nil
	}
	return rejectRepeatedNames(settings, main, imports)
}

// rejectRepeatedNames names both places, which in several files are hard to find.
func rejectRepeatedNames(settings map[string]any, main []byte, imports []File) error {
	for _, key := range importable {
		items, _ := settings[key].([]any)
		first := map[string]int{}
		for i, item := range items {
			declaration, _ := item.(map[string]any)
			name, named := declaration["name"].(string)
			if !named {
				name, named = declaration["pattern"].(string)
			}
			if earlier, repeated := first[name]; named && repeated {
				place := placeOf([]string{key, fmt.Sprint(earlier)}, parseOnce(main, imports)())
				return Errorf("%s[%d] %q: declared twice, first at %s; rename or remove one", key, i, name, place.inFull())
			}
			first[name] = i
		}
	}
	return nil
}
