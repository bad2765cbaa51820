package xmlio

import (
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
)

// Header is the first line of every document.
const Header = `<?xml version="1.0" encoding="UTF-8"?>` + "\n"

// namespace is the xmlns attribute on the root element of all responses except errors.
const namespace = ` xmlns="http://s3.amazonaws.com/doc/2006-03-01/"`

// maxPooledSize is the capacity in bytes of the largest buffer that is reused. It is enough for one
// page of a listing.
const maxPooledSize = 1 << 20

// TimeLayout is the timestamp format that S3 uses in all XML documents: ISO 8601 with milliseconds.
const TimeLayout = "2006-01-02T15:04:05.000Z"

// Writer builds an XML response in a pooled buffer. It does not use encoding/xml, which takes
// longer to encode a listing than the server needs for the rest of the request.
type Writer struct{ B []byte }

var pool = sync.Pool{New: func() any { return new(Writer) }}

// New starts a document in a buffer of at least size bytes.
func New(size int) *Writer {
	x := pool.Get().(*Writer)
	if cap(x.B) < size {
		x.B = make([]byte, 0, size)
	}
	x.B = append(x.B[:0], Header...)
	return x
}

// Free returns the buffer to the pool, unless it has grown too large.
func (w *Writer) Free() {
	if cap(w.B) <= maxPooledSize {
		pool.Put(w)
	}
}

// Root writes the start tag of the root element, with the S3 namespace.
func (w *Writer) Root(name string) {
	w.B = append(w.B, '<')
	w.B = append(w.B, name...)
	w.B = append(w.B, namespace...)
	w.B = append(w.B, '>')
}

// Open writes a start tag.
func (w *Writer) Open(name string) {
	w.B = append(w.B, '<')
	w.B = append(w.B, name...)
	w.B = append(w.B, '>')
}

// Close writes an end tag.
func (w *Writer) Close(name string) {
	w.B = append(w.B, '<', '/')
	w.B = append(w.B, name...)
	w.B = append(w.B, '>')
}

// Elem writes an element that contains text.
func (w *Writer) Elem(name, text string) {
	w.Open(name)
	w.Text(text)
	w.Close(name)
}

// Elems writes one element for each text.
func (w *Writer) Elems(name string, texts []string) {
	for _, text := range texts {
		w.Elem(name, text)
	}
}

// ElemIfNotEmpty writes an element unless text is empty.
func (w *Writer) ElemIfNotEmpty(name, text string) {
	if text != "" {
		w.Elem(name, text)
	}
}

// Number writes an element with a decimal number.
func (w *Writer) Number(name string, n int64) {
	w.Open(name)
	w.B = strconv.AppendInt(w.B, n, 10)
	w.Close(name)
}

// Boolean writes an element with true or false.
func (w *Writer) Boolean(name string, v bool) {
	w.Open(name)
	w.B = strconv.AppendBool(w.B, v)
	w.Close(name)
}

// Time writes an element with t in UTC, formatted with TimeLayout.
func (w *Writer) Time(name string, t time.Time) {
	w.Open(name)
	w.B = appendTime(w.B, t.UTC())
	w.Close(name)
}

// appendTime is equivalent to t.AppendFormat(b, TimeLayout), but three times as fast. This matters
// because a listing page has a thousand timestamps.
func appendTime(b []byte, t time.Time) []byte {
	year, month, day := t.Date()
	if year < 0 || year > 9999 {
		return t.AppendFormat(b, TimeLayout)
	}
	hour, minute, second := t.Clock()
	b = append(appendDigits(b, year, 4), '-')
	b = append(appendDigits(b, int(month), 2), '-')
	b = append(appendDigits(b, day, 2), 'T')
	b = append(appendDigits(b, hour, 2), ':')
	b = append(appendDigits(b, minute, 2), ':')
	b = append(appendDigits(b, second, 2), '.')
	return append(appendDigits(b, t.Nanosecond()/int(time.Millisecond), 3), 'Z')
}

func appendDigits(b []byte, n, width int) []byte {
	for div := [5]int{0, 1, 10, 100, 1000}[width]; div > 0; div /= 10 {
		b = append(b, byte('0'+n/div%10))
	}
	return b
}

// ETag writes an ETag element that contains tag in double quotes.
func (w *Writer) ETag(tag string) {
	w.B = append(w.B, "<ETag>&quot;"...)
	w.Text(tag)
	w.B = append(w.B, "&quot;</ETag>"...)
}

// Text appends escaped character data. Object keys may contain characters that XML 1.0 forbids.
// Text writes these characters as numeric references, as AWS does. Clients use encoding-type=url to
// list such keys.
func (w *Writer) Text(s string) {
	from := 0
	for i := 0; i < len(s); {
		ref, n := "", 1
		switch c := s[i]; {
		case c == '&':
			ref = "&amp;"
		case c == '<':
			ref = "&lt;"
		case c == '>':
			ref = "&gt;"
		case c == '"':
			ref = "&quot;"
		case c < 0x20 || c == 0x7f:
			ref = "&#x" + strconv.FormatUint(uint64(c), 16) + ";"
		case c >= utf8.RuneSelf:
			var r rune
			r, n = utf8.DecodeRuneInString(s[i:])
			switch {
			case r == utf8.RuneError && n == 1:
				ref = "\uFFFD"
			case r == 0xFFFE || r == 0xFFFF:
				ref = "&#x" + strconv.FormatUint(uint64(r), 16) + ";"
			}
		}
		if ref != "" {
			w.B = append(w.B, s[from:i]...)
			w.B = append(w.B, ref...)
			from = i + n
		}
		i += n
	}
	w.B = append(w.B, s[from:]...)
}

// Key writes an element that contains an object key or prefix. The text is percent-encoded if
// urlEncode is true.
func (w *Writer) Key(name, text string, urlEncode bool) {
	w.Open(name)
	if urlEncode {
		w.B = AppendURL(w.B, text)
	} else {
		w.Text(text)
	}
	w.Close(name)
}

// AppendURL appends s, percent-encoding everything except unreserved characters, '/' and '*'. A
// space becomes %20, because not all clients decode '+'.
func AppendURL(b []byte, s string) []byte {
	const hex = "0123456789ABCDEF"
	for i := 0; i < len(s); i++ {
		c := s[i]
		if 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.IndexByte("-_.~/*", c) >= 0 {
			b = append(b, c)
		} else {
			b = append(b, '%', hex[c>>4], hex[c&15])
		}
	}
	return b
}
