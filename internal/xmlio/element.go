package xmlio

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"holdfast/internal/kind"
)

const msgMalformed = "The XML you provided was not well-formed or did not validate against our published schema"

// Malformed returns the error for a document that is not well-formed or does not match its schema.
func Malformed() error { return kind.New(kind.MalformedXML, "%s", msgMalformed) }

// Invalid is like Malformed, but appends a formatted reason to S3's standard message.
func Invalid(format string, args ...any) error {
	return kind.New(kind.MalformedXML, "%s: %s", msgMalformed, fmt.Sprintf(format, args...))
}

// Decode parses a document of at most maxBytes bytes and returns its root element. The name of that
// element must be rootName.
func Decode(text, rootName string, maxBytes int) (Element, error) {
	if len(text) > maxBytes {
		return Element{}, Invalid("the document has %d bytes, but the limit for %s is %d", len(text), rootName, maxBytes)
	}
	doc, err := Parse(text, rootName)
	return Element{doc: doc}, err
}

// DecodeFields is like Decode, but returns the children of the root element, which must match the
// schema. See Element.Fields.
func DecodeFields(text, rootName string, maxBytes int, schema ...string) (Fields, error) {
	root, err := Decode(text, rootName, maxBytes)
	if err != nil {
		return nil, err
	}
	return root.Fields(schema...)
}

// Element is one element of a document.
type Element struct {
	doc Doc
	at  int
}

// Text returns the element's character data unchanged.
func (e Element) Text() string { return e.doc[e.at].Text }

// TrimmedText returns the element's character data without surrounding white space. Use it for
// numbers and enum values.
func (e Element) TrimmedText() string { return strings.TrimSpace(e.Text()) }

// Attr returns the value of the attribute with the given local name in any namespace, or "" if
// there is none. Entity references are not resolved, because S3's attributes need none.
func (e Element) Attr(localName string) string {
	p := parser{s: e.doc[e.at].attrs}
	for p.skipSpace(); p.pos < len(p.s); p.skipSpace() {
		name := p.parseName()
		p.skipSpace()
		p.consume('=')
		p.skipSpace()
		from := p.pos + 1
		n := strings.IndexByte(p.s[from:], p.s[p.pos]) // Parse has verified both quotes.
		p.pos = from + n + 1
		if prefix, rest, ok := strings.Cut(name, ":"); (ok && prefix != "xmlns" && rest == localName) || name == localName {
			return p.s[from : from+n]
		}
	}
	return ""
}

// Fields holds the children of an element, by name.
type Fields map[string][]Element

// Fields validates the children of e against a schema and returns them. The schema lists the
// permitted element names. The elements may occur in any order.
//
// By default, an element must occur exactly once and contain only text. The suffix "?" makes it
// optional, "+" makes it repeatable, and "*" does both. A slash before the suffix allows child
// elements, as in "Rule/+".
func (e Element) Fields(schema ...string) (Fields, error) {
	self := e.doc[e.at].Name
	if text := e.TrimmedText(); text != "" {
		return nil, Invalid("%s is the text %.64q, want elements: %s", self, text, formatSchemaNames(schema))
	}
	f := make(Fields, len(schema))
	for i, n := range e.doc.Children(e.at) {
		f[n.Name] = append(f[n.Name], Element{e.doc, i})
	}
	known := 0
	for _, item := range schema {
		name := strings.TrimRight(item, "/?+*")
		marks := item[len(name):]
		found := f[name]
		if len(found) > 0 {
			known++
		}
		switch {
		case len(found) == 0 && !strings.ContainsAny(marks, "?*"):
			return nil, f.missingError(self, name, schema)
		case len(found) > 1 && !strings.ContainsAny(marks, "+*"):
			return nil, Invalid("%s has %s %d times, want one", self, name, len(found))
		}
		for _, one := range found {
			if e.doc[one.at].end > one.at+1 && !strings.HasPrefix(marks, "/") {
				return nil, Invalid("%s contains elements, want only text", name)
			}
		}
	}
	if known != len(f) {
		return nil, f.unknownError(self, schema)
	}
	return f, nil
}

// missingError returns the error for a missing element. If there is an element whose name differs
// only in case, the error reports that element as unknown instead.
func (f Fields) missingError(parent, name string, schema []string) error {
	for there := range f {
		if strings.EqualFold(there, name) {
			return f.unknownError(parent, schema)
		}
	}
	return Invalid("%s has no %s", parent, name)
}

// unknownError returns the error for an element that is not in the schema.
func (f Fields) unknownError(parent string, schema []string) error {
	var unexpected []string
	for name := range f {
		if !slices.ContainsFunc(schema, func(item string) bool { return strings.TrimRight(item, "/?+*") == name }) {
			unexpected = append(unexpected, name)
		}
	}
	return Invalid("%s has the element %.64s, want %s", parent, slices.Min(unexpected), formatSchemaNames(schema))
}

// formatSchemaNames lists the element names of a schema for an error message.
func formatSchemaNames(schema []string) string {
	var all []string
	for _, item := range schema {
		all = append(all, strings.TrimRight(item, "/?+*"))
	}
	return joinAlternatives(all)
}

// joinAlternatives formats words as "a, b or c".
func joinAlternatives(words []string) string {
	if n := len(words) - 1; n > 0 {
		return strings.Join(words[:n], ", ") + " or " + words[n]
	}
	return strings.Join(words, "")
}

// Has reports whether there is an element with the given name.
func (f Fields) Has(name string) bool { return len(f[name]) > 0 }

// Text returns the character data of the first element with the given name, or "" if there is none.
func (f Fields) Text(name string) string {
	if !f.Has(name) {
		return ""
	}
	return f[name][0].Text()
}

// TrimmedText is like Text, but removes surrounding white space.
func (f Fields) TrimmedText(name string) string { return strings.TrimSpace(f.Text(name)) }

// OneOf returns the trimmed text of the named element, which must be one of the allowed values. It
// returns "" if the element is absent.
func (f Fields) OneOf(name string, allowed ...string) (string, error) {
	word := f.TrimmedText(name)
	if f.Has(name) && !slices.Contains(allowed, word) {
		allowed = slices.DeleteFunc(slices.Clone(allowed), func(w string) bool { return w == "" })
		return "", Invalid("%s is %.64q, want %s", name, word, joinAlternatives(allowed))
	}
	return word, nil
}

// Texts returns the character data of all elements with the given name, in document order.
func (f Fields) Texts(name string) []string {
	var all []string
	for _, e := range f[name] {
		all = append(all, e.Text())
	}
	return all
}

// Int parses the named element as a decimal integer. It returns 0 if the element is absent.
func (f Fields) Int(name string) (int64, error) {
	if !f.Has(name) {
		return 0, nil
	}
	n, err := strconv.ParseInt(f.TrimmedText(name), 10, 64)
	if err != nil {
		return 0, Invalid("%s is %.64q, want a whole number", name, f.TrimmedText(name))
	}
	return n, nil
}

// Bool parses the named element as a boolean. It ignores case, because Python clients write True.
// It returns false if the element is absent.
func (f Fields) Bool(name string) (bool, error) {
	switch strings.ToLower(f.TrimmedText(name)) {
	case "true":
		return true, nil
	case "false":
		return false, nil
	}
	if f.Has(name) {
		return false, Invalid("%s is %.64q, want true or false", name, f.TrimmedText(name))
	}
	return false, nil
}

// Writable is a value that can write itself as an XML document.
type Writable interface{ WriteXML(w *Writer) }

// Marshal returns the canonical XML of v, as it is stored and sent.
func Marshal(v Writable) string {
	x := New(0)
	defer x.Free()
	v.WriteXML(x)
	return string(x.B)
}
