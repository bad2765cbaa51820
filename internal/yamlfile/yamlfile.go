// Package yamlfile reads hand-written YAML or JSON files. A file must have one document and no
// duplicate keys. Quotes around values are optional, and a single value is accepted where a list is
// expected. Ambiguous input is rejected with an error that gives the line number. Errors never
// include values, because values may be secret.
package yamlfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"holdfast/internal/plaintext"
)

// maxValues limits the number of values in a file after alias expansion.
const maxValues = 1 << 20

// Value is a value in a file. The zero value is null.
type Value struct{ n *yaml.Node }

// Entry is a key-value pair of a mapping.
type Entry struct {
	Name string
	Line int
	Value
}

// Parse parses a file with a single document. An empty file yields null.
func Parse(text []byte) (Value, error) {
	if err := plaintext.ValidateUTF8(text); err != nil {
		return Value{}, err
	}
	d := yaml.NewDecoder(bytes.NewReader(text))
	var first, next yaml.Node
	switch err := d.Decode(&first); {
	case errors.Is(err, io.EOF):
		return Value{}, nil
	case err != nil && (bytes.Contains(text, []byte("\n\t")) || bytes.HasPrefix(text, []byte("\t"))):
		return Value{}, fmt.Errorf("%w; YAML does not allow tabs for indentation: use spaces", trimErrorPrefix(err))
	case err != nil:
		return Value{}, trimErrorPrefix(err)
	}
	for {
		err := d.Decode(&next)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return Value{}, trimErrorPrefix(err)
		}
		if !(Value{&next}).IsNull() {
			return Value{}, fmt.Errorf("line %d: multiple YAML documents are not supported; merge them into a single document", next.Line)
		}
	}
	left := maxValues
	if err := validateNode(&first, nil, &left); err != nil {
		return Value{}, err
	}
	return Value{&first}, nil
}

// trimErrorPrefix removes the "yaml: " prefix from a parser error. It also omits the name of an
// unknown anchor, which may be a password that starts with "*".
func trimErrorPrefix(err error) error {
	text := strings.TrimPrefix(err.Error(), "yaml: ")
	if before, _, found := strings.Cut(text, "unknown anchor"); found {
		text = before + `unknown anchor; put values that start with "*" in quotes`
	}
	return errors.New(text)
}

// validateNode rejects recursive aliases, duplicate keys, and documents with too many values. It
// decrements *remaining for each value that it visits.
func validateNode(n *yaml.Node, ancestors []*yaml.Node, remaining *int) error {
	if *remaining--; *remaining < 0 {
		return fmt.Errorf("the file has more than %d values after expanding aliases", maxValues)
	}
	if slices.Contains(ancestors, n) {
		return fmt.Errorf("line %d: the anchor %s contains itself", n.Line, n.Anchor)
	}
	ancestors = append(ancestors, n)
	if n.Kind == yaml.AliasNode {
		return validateNode(n.Alias, ancestors, remaining)
	}
	lines := map[string]int{}
	for i, c := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 0 && c.Kind == yaml.ScalarNode && c.Tag != "!!merge" {
			if before, twice := lines[c.Value]; twice {
				return fmt.Errorf("line %d: duplicate key %s (first defined on line %d)", c.Line, c.Value, before)
			}
			lines[c.Value] = c.Line
		}
		if err := validateNode(c, ancestors, remaining); err != nil {
			return err
		}
	}
	return nil
}

// node returns the underlying node, unwrapping documents and resolving aliases.
func (v Value) node() *yaml.Node {
	n := v.n
	for n != nil && (n.Kind == yaml.AliasNode || n.Kind == yaml.DocumentNode) {
		if n.Kind == yaml.AliasNode {
			n = n.Alias
		} else if len(n.Content) > 0 {
			n = n.Content[0]
		} else {
			n = nil
		}
	}
	return n
}

// Line returns the line on which the value starts.
func (v Value) Line() int {
	if v.n == nil {
		return 1
	}
	return v.n.Line
}

// IsNull reports whether the value is null, ~ or empty.
func (v Value) IsNull() bool {
	n := v.node()
	return n == nil || n.Kind == 0 || n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null"
}

func (v Value) typeError(want string) error { return fmt.Errorf("line %d: want %s", v.Line(), want) }

// Entries returns the entries of a mapping in order, followed by the entries merged in with "<<".
// It returns nil if v is null.
func (v Value) Entries() ([]Entry, error) {
	if v.IsNull() {
		return nil, nil
	}
	n := v.node()
	if n.Kind != yaml.MappingNode {
		return nil, v.typeError("names with values, as NAME: VALUE")
	}
	var all, merged []Entry
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], Value{n.Content[i+1]}
		if key.Tag != "!!merge" {
			all = append(all, Entry{(Value{key}).node().Value, key.Line, value})
			continue
		}
		for _, from := range value.List() {
			more, err := from.Entries()
			if err != nil {
				return nil, err
			}
			merged = append(merged, more...)
		}
	}
	for _, m := range merged {
		if !slices.ContainsFunc(all, func(e Entry) bool { return e.Name == m.Name }) {
			all = append(all, m)
		}
	}
	return all, nil
}

// List returns the elements of a list. It treats null as an empty list, and any other value as a
// list with one element.
func (v Value) List() []Value {
	n := v.node()
	switch {
	case v.IsNull():
		return nil
	case n.Kind != yaml.SequenceNode:
		return []Value{v}
	}
	all := make([]Value, len(n.Content))
	for i, c := range n.Content {
		all[i] = Value{c}
	}
	return all
}

// Text returns a scalar value as written.
func (v Value) Text() (string, error) {
	n := v.node()
	if v.IsNull() || n.Kind != yaml.ScalarNode {
		return "", v.typeError("a single value")
	}
	return n.Value, nil
}

// Texts returns the scalar elements of a list, skipping nulls.
func (v Value) Texts() (texts []string, err error) {
	for _, e := range v.List() {
		if e.IsNull() {
			continue
		}
		text, err := e.Text()
		if err != nil {
			return nil, err
		}
		texts = append(texts, text)
	}
	return texts, nil
}

// Bool parses true, false, yes, no, on or off.
func (v Value) Bool() (bool, error) {
	text, err := v.Text()
	if err != nil {
		return false, err
	}
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "true", "yes", "on":
		return true, nil
	case "false", "no", "off":
		return false, nil
	}
	return false, v.typeError("true or false")
}

// NonNegativeInt parses a non-negative integer.
func (v Value) NonNegativeInt() (int64, error) {
	text, err := v.Text()
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if err != nil || n < 0 {
		return 0, v.typeError("a non-negative whole number")
	}
	return n, nil
}

// Any converts the value to a form that can be encoded as JSON. Booleans and canonical decimal
// integers keep their types. All other scalars, such as the date 2012-10-17 or an account ID with a
// leading 0, become strings.
func (v Value) Any() any {
	n := v.node()
	switch {
	case v.IsNull():
		return nil
	case n.Kind == yaml.SequenceNode:
		list := []any{}
		for _, e := range v.List() {
			list = append(list, e.Any())
		}
		return list
	case n.Kind == yaml.MappingNode:
		m := map[string]any{}
		entries, _ := v.Entries()
		for _, e := range entries {
			m[e.Name] = e.Any()
		}
		return m
	case n.ShortTag() == "!!bool":
		return strings.EqualFold(n.Value, "true")
	case n.ShortTag() == "!!int":
		if i, err := strconv.ParseInt(n.Value, 10, 64); err == nil && strconv.FormatInt(i, 10) == n.Value {
			return i
		}
	}
	return n.Value
}
