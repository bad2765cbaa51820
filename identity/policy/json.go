package policy

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"unicode/utf8"
)

// maxDepth is the maximum nesting depth of a policy: document, statement list, statement,
// condition, operator and value list.
const maxDepth = 6

var (
	errDepth     = errors.New("nesting is too deep for a policy")
	errDuplicate = errors.New("duplicate key in object")
	errEncoding  = errors.New("invalid UTF-8; save the document as UTF-8")
	errTrailing  = errors.New("unexpected text after the closing brace")
	errNull      = errors.New("null is not allowed in a policy")
)

// node is a JSON value. Numbers and Booleans are kept as text, because AWS treats them as strings
// in conditions.
type node struct {
	form    form
	text    string   // for a string or scalar
	items   []node   // for an array
	members []member // for an object, in document order
}

type form uint8

const (
	formString form = iota
	formScalar
	formArray
	formObject
)

type member struct {
	name  string
	value node
}

// parseJSON parses a document that consists of exactly one JSON value. It rejects duplicate object
// keys, compared exactly, because parsers disagree on which one applies. On error it also returns
// the byte offset of the problem.
func readJSON(doc []byte) (node, int, error) {
	if !utf8.Valid(doc) {
		return node{}, len(doc) - len(afterUTF8(doc)), errEncoding
	}
	d := json.NewDecoder(bytes.NewReader(doc))
	d.UseNumber()
	n, err := readValue(d, 0)
	if err == nil {
		if _, more := d.Token(); !errors.Is(more, io.EOF) {
			err = errTrailing
		}
	}
	var syntax *json.SyntaxError
	if errors.As(err, &syntax) && errors.As(json.Unmarshal(doc, new(json.RawMessage)), &syntax) {
		// use Unmarshal's offset, because Decoder reports some offsets differently
		return node{}, int(syntax.Offset) - 1, syntax
	}
	return n, int(d.InputOffset()), err
}

// skipValidUTF8 returns the rest of text, starting at its first invalid UTF-8 byte.
func afterUTF8(text []byte) []byte {
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		if r == utf8.RuneError && size == 1 {
			break
		}
		text = text[size:]
	}
	return text
}

func readValue(d *json.Decoder, depth int) (node, error) {
	t, err := d.Token()
	if err != nil {
		return node{}, err
	}
	switch t := t.(type) {
	case string:
		return node{form: formString, text: t}, nil
	case json.Number:
		return node{form: formScalar, text: t.String()}, nil
	case bool:
		if t {
			return node{form: formScalar, text: "true"}, nil
		}
		return node{form: formScalar, text: "false"}, nil
	case json.Delim:
		if depth++; depth > maxDepth {
			return node{}, errDepth
		}
		if t == '[' {
			return readArray(d, depth)
		}
		return readObject(d, depth)
	}
	return node{}, errNull
}

func readArray(d *json.Decoder, depth int) (node, error) {
	n := node{form: formArray}
	for d.More() {
		v, err := readValue(d, depth)
		if err != nil {
			return node{}, err
		}
		n.items = append(n.items, v)
	}
	_, err := d.Token()
	return n, err
}

func readObject(d *json.Decoder, depth int) (node, error) {
	n := node{form: formObject}
	seen := map[string]bool{}
	for d.More() {
		t, err := d.Token()
		if err != nil {
			return node{}, err
		}
		name, ok := t.(string)
		if !ok || seen[name] {
			return node{}, fmt.Errorf("%w: %s", errDuplicate, quoted(name))
		}
		seen[name] = true
		v, err := readValue(d, depth)
		if err != nil {
			return node{}, err
		}
		n.members = append(n.members, member{name, v})
	}
	_, err := d.Token()
	return n, err
}

// stringValues returns the values of a string or an array of strings.
func (n node) strings() ([]string, bool) {
	switch n.form {
	case formString:
		return []string{n.text}, true
	case formArray:
		all := make([]string, 0, len(n.items))
		for _, i := range n.items {
			if i.form != formString {
				return nil, false
			}
			all = append(all, i.text)
		}
		return all, true
	}
	return nil, false
}

// scalarValues returns the text of a string, number or Boolean, or of each element in an array of
// these.
func (n node) scalars() ([]string, bool) {
	switch n.form {
	case formString, formScalar:
		return []string{n.text}, true
	case formArray:
		all := make([]string, 0, len(n.items))
		for _, i := range n.items {
			if i.form != formString && i.form != formScalar {
				return nil, false
			}
			all = append(all, i.text)
		}
		return all, true
	}
	return nil, false
}

// describe formats the value for an error message.
func (n node) shown() string {
	switch n.form {
	case formString:
		return quoted(n.text)
	case formScalar:
		return short(n.text)
	case formArray:
		return "a list"
	}
	return "an object"
}

// describeStart returns an error detail that quotes the start of a document that is not a JSON
// object.
func beginning(text []byte) string {
	if len(text) == 0 {
		return "the document is empty"
	}
	if len(text) > 20 {
		text = append(bytes.ToValidUTF8(text[:20], nil), "…"...)
	}
	return "the document starts with " + strconv.Quote(string(text))
}

// describeSyntaxError returns an error detail with the line and column of a JSON error.
func position(doc []byte, offset int, err error) string {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return "the document ends before its closing brace"
	}
	before := doc[:max(0, min(len(doc), offset))]
	line, column := 1+bytes.Count(before, []byte("\n")), utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:])+1
	return fmt.Sprintf("line %d, column %d: %v", line, column, err)
}
