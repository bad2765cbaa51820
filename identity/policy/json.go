package policy

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"unicode/utf8"
)

// maxDepth is the maximum JSON nesting depth of a policy. The six levels are the document,
// statement list, statement, condition, operator and value list.
const maxDepth = 6

var (
	errTooDeep   = errors.New("nesting is too deep for a policy")
	errDuplicate = errors.New("duplicate key in object")
	errEncoding  = errors.New("invalid UTF-8; save the document as UTF-8")
	errTrailing  = errors.New("unexpected text after the closing brace")
	errNull      = errors.New("null is not allowed in a policy")
)

// node is a JSON value. Numbers and Booleans are kept as text, because AWS treats them as strings
// in conditions.
type node struct {
	typ     jsonType
	text    string   // for a string or scalar
	items   []node   // for an array
	members []member // for an object, in document order
}

type jsonType uint8

const (
	jsonString jsonType = iota
	jsonScalar
	jsonArray
	jsonObject
)

type member struct {
	name  string
	value node
}

// parseJSON parses a document that consists of exactly one JSON value. It rejects duplicate object
// keys, because parsers disagree on which duplicate takes effect. Keys are compared
// case-sensitively. On error, it also returns the byte offset of the problem.
func parseJSON(doc []byte) (node, int, error) {
	if !utf8.Valid(doc) {
		return node{}, len(doc) - len(skipValidUTF8(doc)), errEncoding
	}
	d := json.NewDecoder(bytes.NewReader(doc))
	d.UseNumber()
	n, err := decodeValue(d, 0)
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

// skipValidUTF8 returns the suffix of text that starts at the first byte that is not valid UTF-8.
func skipValidUTF8(text []byte) []byte {
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		if r == utf8.RuneError && size == 1 {
			break
		}
		text = text[size:]
	}
	return text
}

func decodeValue(d *json.Decoder, depth int) (node, error) {
	t, err := d.Token()
	if err != nil {
		return node{}, err
	}
	switch t := t.(type) {
	case string:
		return node{typ: jsonString, text: t}, nil
	case json.Number:
		return node{typ: jsonScalar, text: t.String()}, nil
	case bool:
		return node{typ: jsonScalar, text: strconv.FormatBool(t)}, nil
	case json.Delim:
		if depth++; depth > maxDepth {
			return node{}, errTooDeep
		}
		if t == '[' {
			return decodeArray(d, depth)
		}
		return decodeObject(d, depth)
	}
	return node{}, errNull
}

func decodeArray(d *json.Decoder, depth int) (node, error) {
	n := node{typ: jsonArray}
	for d.More() {
		v, err := decodeValue(d, depth)
		if err != nil {
			return node{}, err
		}
		n.items = append(n.items, v)
	}
	_, err := d.Token()
	return n, err
}

func decodeObject(d *json.Decoder, depth int) (node, error) {
	n := node{typ: jsonObject}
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
		v, err := decodeValue(d, depth)
		if err != nil {
			return node{}, err
		}
		n.members = append(n.members, member{name, v})
	}
	_, err := d.Token()
	return n, err
}

// texts returns the text of a value, or of each element of an array. It reports false if one of them
// does not have one of the given types.
func (n node) texts(types ...jsonType) ([]string, bool) {
	items := []node{n}
	if n.typ == jsonArray {
		items = n.items
	}
	all := make([]string, 0, len(items))
	for _, item := range items {
		if !slices.Contains(types, item.typ) {
			return nil, false
		}
		all = append(all, item.text)
	}
	return all, true
}

// describe formats the value for an error message.
func (n node) describe() string {
	switch n.typ {
	case jsonString:
		return quoted(n.text)
	case jsonScalar:
		return truncate(n.text)
	case jsonArray:
		return "a list"
	}
	return "an object"
}

// describeStart returns the error detail for a document that is not a JSON object. The detail
// quotes the beginning of the document.
func describeStart(text []byte) string {
	if len(text) == 0 {
		return "the document is empty"
	}
	if len(text) > 20 {
		text = append(bytes.ToValidUTF8(text[:20], nil), "…"...)
	}
	return "the document starts with " + strconv.Quote(string(text))
}

// describeSyntaxError returns an error detail with the line and column of a JSON error.
func describeSyntaxError(doc []byte, offset int, err error) string {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return "the document ends before its closing brace"
	}
	before := doc[:max(0, min(len(doc), offset))]
	line, column := 1+bytes.Count(before, []byte("\n")), utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:])+1
	return fmt.Sprintf("line %d, column %d: %v", line, column, err)
}
