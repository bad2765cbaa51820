package bootstrap

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"holdfast/internal/plaintext"
	"holdfast/internal/yamlfile"
)

// maxFileSize is the maximum size of a bootstrap file in bytes.
const maxFileSize = 4 << 20

// File is a parsed bootstrap file. Its maps are keyed by name.
type File struct {
	Buckets  map[string]Bucket
	Policies map[string]string // JSON documents
	Groups   map[string]Group
	Users    map[string]User

	// Problems lists the entries that were skipped because they are invalid.
	Problems []Problem

	text string // raw contents, used to detect changes
}

// Problem describes an entry of the file that could not be applied.
type Problem struct {
	Entry string
	Err   error
}

func (p Problem) String() string { return p.Entry + ": " + p.Err.Error() }

func (f *File) addProblem(entry string, err error) {
	f.Problems = append(f.Problems, Problem{entry, err})
}

// Load reads a bootstrap file and the secret files that it references. Load returns an error only
// if the whole bootstrap file is unreadable. An invalid entry is skipped entirely and reported in
// Problems, because a partly configured user or bucket may be worse than a missing one.
func Load(path string) (*File, error) {
	text, err := plaintext.ReadFile(path, maxFileSize)
	if err != nil {
		return nil, err
	}
	f, err := parseFile(text, false)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return f, nil
}

// parseFile implements Load. If legacy is set, it interprets the file as release 0.2.0 did.
func parseFile(text []byte, legacy bool) (*File, error) {
	f := &File{text: string(text), Buckets: map[string]Bucket{}, Policies: map[string]string{}, Groups: map[string]Group{}, Users: map[string]User{}}
	root, err := yamlfile.Parse(text)
	if err != nil {
		return nil, err
	}
	bucket := func(v yamlfile.Value) (Bucket, error) { return parseBucket(v, legacy) }
	f.parseTopLevel("the file", root, map[string]func(yamlfile.Value) error{
		"buckets":  func(v yamlfile.Value) error { return parseSection(f, "bucket", v, f.Buckets, bucket) },
		"policies": func(v yamlfile.Value) error { return parseSection(f, "policy", v, f.Policies, parsePolicy) },
		"groups":   func(v yamlfile.Value) error { return parseSection(f, "group", v, f.Groups, parseGroup) },
		"users":    func(v yamlfile.Value) error { return parseSection(f, "user", v, f.Users, parseUser) },
	})
	f.readSecrets()
	return f, nil
}

// parseSection parses the entries of a section independently, so that an invalid entry does not
// affect the others.
func parseSection[T any](f *File, entryType string, v yamlfile.Value, dst map[string]T, parse func(yamlfile.Value) (T, error)) error {
	entries, err := v.Entries()
	for _, e := range entries {
		if value, err := parse(e.Value); err != nil {
			f.addProblem(entryType+" "+e.Name, err)
		} else {
			dst[e.Name] = value
		}
	}
	return err
}

// parseTopLevel parses the fields of v and records each error as a problem.
func (f *File) parseTopLevel(entry string, v yamlfile.Value, parsers map[string]func(yamlfile.Value) error) {
	if joined, ok := parseFields(v, parsers).(interface{ Unwrap() []error }); ok { // see errors.Join
		for _, err := range joined.Unwrap() {
			f.addProblem(entry, err)
		}
	}
}

// parseFields parses each field of v with the parser registered under the field's name. Null fields
// are skipped.
func parseFields(v yamlfile.Value, parsers map[string]func(yamlfile.Value) error) error {
	entries, err := v.Entries()
	errs := []error{err}
	for _, e := range entries {
		parse := parsers[e.Name]
		switch {
		case parse == nil && strings.ContainsAny(e.Name, ":= "): // the name includes a value, which may be secret
			errs = append(errs, fmt.Errorf("line %d: invalid setting; write NAME: VALUE, with a space after the colon", e.Line))
		case parse == nil:
			errs = append(errs, fmt.Errorf("line %d: unknown setting %q; valid settings are %s", e.Line, e.Name, strings.Join(slices.Sorted(maps.Keys(parsers)), ", ")))
		case !e.IsNull():
			if err := parse(e.Value); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", e.Name, err))
			}
		}
	}
	return errors.Join(errs...)
}

// AddBuckets adds the named buckets to f with default settings. It skips buckets that f already
// defines.
func (f *File) AddBuckets(buckets []string) {
	for _, name := range buckets {
		if _, exists := f.Buckets[name]; exists {
			continue
		}
		if f.Buckets == nil {
			f.Buckets = map[string]Bucket{}
		}
		f.Buckets[name] = Bucket{}
	}
}
