package xmlio

import (
	"cmp"
	"fmt"
	"iter"
	"strings"
	"unicode/utf8"
)

// Node is an element of a parsed document. It holds the element's local name and, if the element
// has no children, its character data. The end field is the index in the Doc that follows the
// element's last descendant.
type Node struct {
	Name, Text string
	attrs      string // the raw attribute text, including quotes
	end        int
}

// Doc is a parsed document. It lists the elements in document order, starting with the root. No
// reflection is involved, so a request with 10,000 parts is parsed in a few milliseconds.
type Doc []Node

// Children iterates over the children of element i, yielding the index and node of each.
func (d Doc) Children(i int) iter.Seq2[int, *Node] {
	return func(yield func(int, *Node) bool) {
		for j := i + 1; j < d[i].end; j = d[j].end {
			if !yield(j, &d[j]) {
				return
			}
		}
	}
}

// Parse parses a document whose root element must have the name rootName. It supports elements,
// attributes (see Element.Attr), comments, processing instructions, CDATA, predefined entities and
// character references. It rejects DTDs, to prevent entity expansion attacks.
func Parse(s, rootName string) (Doc, error) {
	s, err := toUTF8(s)
	if err != nil {
		return nil, err
	}
	most := elementLimit(rootName)
	p := parser{s: s, root: rootName, maxElements: most, doc: make(Doc, 0, min(estimateElements(s), most))}
	switch {
	case !p.parseDocument():
		return nil, p.syntaxError()
	case p.doc[0].Name != rootName:
		return nil, Invalid("the root element is <%.64s>, want <%s>", p.doc[0].Name, rootName)
	}
	return p.doc, nil
}

// syntaxError returns the parse error with its line number.
func (p *parser) syntaxError() error {
	line := 1 + strings.Count(p.s[:min(p.pos, len(p.s))], "\n")
	p.reason = cmp.Or(p.reason, "malformed tag")
	return Invalid("line %d: %s", line, p.reason)
}

// fail records the reason for a parse error, unless a reason is already recorded. It always returns
// false.
func (p *parser) fail(format string, args ...any) bool {
	if p.reason == "" {
		p.reason = fmt.Sprintf(format, args...)
	}
	return false
}

type parser struct {
	reason      string // the first parse error
	s           string
	pos         int
	root        string // expected root element
	maxElements int    // element limit for root
	doc         Doc
	open        []openTag // stack of open elements
	chars       []byte    // text of the innermost element, if it is not a substring of s
	piece       string    // text of the innermost element, if it is a substring of s
}

type openTag struct {
	node int
	name string // as written, including the prefix
}

// parseDocument parses a single root element, optionally surrounded by comments.
func (p *parser) parseDocument() bool {
	for p.pos < len(p.s) {
		inside := len(p.open) > 0
		if p.s[p.pos] != '<' {
			if !p.parseText(inside) {
				return false
			}
			continue
		}
		rest, ok := p.s[p.pos:], false
		switch {
		case strings.HasPrefix(rest, "<!--"):
			ok = p.skipDelimited("<!--", "-->")
		case strings.HasPrefix(rest, "<?"):
			ok = p.skipDelimited("<?", "?>")
		case strings.HasPrefix(rest, "<![CDATA["):
			ok = inside && p.parseCDATA()
		case strings.HasPrefix(rest, "</"):
			ok = inside && p.parseEndTag()
		case strings.HasPrefix(rest, "<!"):
			ok = p.fail("a document type or other declaration is not allowed")
		case !inside && len(p.doc) > 0:
			ok = p.fail("a second root element is not allowed")
		default:
			ok = p.parseStartTag()
		}
		if !ok {
			return false
		}
	}
	switch {
	case len(p.doc) == 0:
		return p.fail("there is no element")
	case len(p.open) > 0:
		return p.fail("<%.64s> is not closed", p.open[len(p.open)-1].name)
	}
	return true
}

// skipDelimited skips a construct that is enclosed in the given delimiters, including the
// delimiters themselves.
func (p *parser) skipDelimited(opening, closing string) bool {
	from := p.pos + len(opening)
	n := strings.Index(p.s[from:], closing)
	if n < 0 {
		return p.fail("%s is not closed by %s", opening, closing)
	}
	p.pos = from + n + len(closing)
	return true
}

func (p *parser) parseCDATA() bool {
	from := p.pos + len("<![CDATA[")
	if !p.skipDelimited("<![CDATA[", "]]>") {
		return false
	}
	p.appendText(normalizeNewlines(p.s[from : p.pos-len("]]>")]))
	return true
}

// parseText parses character data up to the next tag. Only white space is allowed outside the root
// element.
func (p *parser) parseText(insideRoot bool) bool {
	n := strings.IndexByte(p.s[p.pos:], '<')
	if n < 0 {
		n = len(p.s) - p.pos
	}
	raw := p.s[p.pos : p.pos+n]
	p.pos += n
	if !insideRoot {
		return strings.Trim(raw, " \t\r\n") == "" || p.fail("text outside of the root element")
	}
	raw = normalizeNewlines(raw)
	for {
		before, after, found := strings.Cut(raw, "&")
		p.appendText(before)
		if !found {
			return true
		}
		ref, after, found := strings.Cut(after, ";")
		text, ok := resolveReference(ref)
		if !found || !ok {
			p.pos -= len(raw) // Report the error at the line of the preceding tag, which is close enough.
			return p.fail("invalid character reference; write &amp; for the character &")
		}
		p.chars = append(p.characterBuffer(), text...)
		p.piece = ""
		raw = after
	}
}

// appendText appends s to the current element's text. It accepts control characters, although XML
// 1.0 forbids them. Object keys may contain such characters, and boto3 sends them unescaped in
// delete requests.
func (p *parser) appendText(s string) {
	if len(p.chars) == 0 && p.piece == "" {
		p.piece = s
		return
	}
	p.chars = append(p.characterBuffer(), s...)
	p.piece = ""
}

func (p *parser) characterBuffer() []byte {
	if p.piece != "" {
		return append(p.chars[:0], p.piece...)
	}
	return p.chars
}

// normalizeNewlines converts \r\n and \r to \n, as XML requires.
func normalizeNewlines(s string) string {
	if strings.IndexByte(s, '\r') < 0 {
		return s
	}
	return strings.ReplaceAll(strings.ReplaceAll(s, "\r\n", "\n"), "\r", "\n")
}

// resolveReference resolves an entity or character reference, given the text between '&' and ';'.
// It accepts numeric references even for characters that XML 1.0 forbids. Object keys may contain
// such characters, and S3 encodes them that way in listings.
func resolveReference(ref string) (string, bool) {
	switch ref {
	case "lt":
		return "<", true
	case "gt":
		return ">", true
	case "amp":
		return "&", true
	case "quot":
		return `"`, true
	case "apos":
		return "'", true
	}
	digits, ok := strings.CutPrefix(ref, "#")
	if !ok || len(digits) > 8 {
		return "", false
	}
	base := rune(10)
	if hex, ok := strings.CutPrefix(digits, "x"); ok {
		digits, base = hex, 16
	}
	r := rune(0)
	for _, c := range digits {
		d, ok := hexDigit(c)
		if !ok || d >= base {
			return "", false
		}
		if r = r*base + d; r > utf8.MaxRune {
			return "", false
		}
	}
	if digits == "" || !utf8.ValidRune(r) {
		return "", false
	}
	return string(r), true
}

func hexDigit(c rune) (rune, bool) {
	switch {
	case '0' <= c && c <= '9':
		return c - '0', true
	case 'a' <= c && c <= 'f':
		return c - 'a' + 10, true
	case 'A' <= c && c <= 'F':
		return c - 'A' + 10, true
	}
	return 0, false
}

// parseEndTag parses an end tag and closes the innermost open element. The element's text is kept
// only if the element has no children.
func (p *parser) parseEndTag() bool {
	p.pos += len("</")
	name := p.parseName()
	p.skipSpace()
	o := p.open[len(p.open)-1]
	if name != o.name || !p.consume('>') {
		return p.fail("found </%.64s>, expected </%.64s>", name, o.name)
	}
	p.closeElement()
	return true
}

func (p *parser) closeElement() {
	o := p.open[len(p.open)-1]
	p.open = p.open[:len(p.open)-1]
	n := &p.doc[o.node]
	if n.end = len(p.doc); n.end == o.node+1 {
		if n.Text = p.piece; len(p.chars) > 0 {
			n.Text = string(p.chars)
		}
	}
	p.piece, p.chars = "", p.chars[:0]
}

func (p *parser) parseStartTag() bool {
	p.pos++
	name := p.parseName()
	switch {
	case name == "":
		return p.fail("invalid tag; write &lt; for the character <")
	case len(p.open) == maxDepth:
		return p.fail("elements are nested more than %d deep", maxDepth)
	case len(p.doc) == p.maxElements:
		return p.fail("more than %d elements, which is the limit for %s", p.maxElements, p.root)
	}
	local := name[strings.IndexByte(name, ':')+1:]
	p.open = append(p.open, openTag{node: len(p.doc), name: name})
	p.doc = append(p.doc, Node{Name: local})
	p.piece, p.chars = "", p.chars[:0]
	from := p.pos
	for {
		p.doc[len(p.doc)-1].attrs = p.s[from:p.pos]
		spaced := p.skipSpace()
		switch {
		case p.consume('>'):
			return true
		case p.consume('/'):
			if !p.consume('>') {
				return p.fail("the tag <%.64s> is not well-formed", name)
			}
			p.closeElement()
			return true
		case !spaced || !p.skipAttribute():
			return p.fail("the tag <%.64s> is not well-formed", name)
		}
	}
}

// skipAttribute skips name="value".
func (p *parser) skipAttribute() bool {
	if p.parseName() == "" {
		return false
	}
	p.skipSpace()
	if !p.consume('=') {
		return false
	}
	p.skipSpace()
	return p.skipQuoted()
}

// skipQuoted skips a quoted string.
func (p *parser) skipQuoted() bool {
	for _, quote := range []byte{'"', '\''} {
		if p.consume(quote) {
			n := strings.IndexByte(p.s[p.pos:], quote)
			if n < 0 || strings.IndexByte(p.s[p.pos:p.pos+n], '<') >= 0 {
				return false
			}
			p.pos += n + 1
			return true
		}
	}
	return false
}

func (p *parser) consume(c byte) bool {
	if p.pos < len(p.s) && p.s[p.pos] == c {
		p.pos++
		return true
	}
	return false
}

func (p *parser) skipSpace() bool {
	from := p.pos
	for p.pos < len(p.s) && strings.IndexByte(" \t\r\n", p.s[p.pos]) >= 0 {
		p.pos++
	}
	return p.pos > from
}

// parseName consumes a name. It returns "" if none starts at the current position.
func (p *parser) parseName() string {
	from := p.pos
	for ; p.pos < len(p.s); p.pos++ {
		c := p.s[p.pos]
		letter := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || c == '_' || c >= utf8.RuneSelf
		inner := '0' <= c && c <= '9' || c == '-' || c == '.' || c == ':'
		if !letter && (p.pos == from || !inner) {
			break
		}
	}
	return p.s[from:p.pos]
}
