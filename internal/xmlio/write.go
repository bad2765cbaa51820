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

// TimeLayout is ISO 8601 with milliseconds, as in all of S3's XML.
const TimeLayout = "2006-01-02T15:04:05.000Z"

// Writer builds an XML response in a pooled buffer. It avoids encoding/xml, because encoding a
// listing with that package costs more than the rest of the request.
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
func (x *Writer) Free() {
	if cap(x.B) <= maxPooledSize {
		pool.Put(x)
	}
}

// Root writes the start tag of the root element, with the S3 namespace.
func (x *Writer) Root(name string) {
	x.B = append(x.B, '<')
	x.B = append(x.B, name...)
	x.B = append(x.B, namespace...)
	x.B = append(x.B, '>')
}

// Open writes a start tag.
func (x *Writer) Open(name string) {
	x.B = append(x.B, '<')
	x.B = append(x.B, name...)
	x.B = append(x.B, '>')
}

// Close writes an end tag.
func (x *Writer) Close(name string) {
	x.B = append(x.B, '<', '/')
	x.B = append(x.B, name...)
	x.B = append(x.B, '>')
}

// Elem writes an element that contains text.
func (x *Writer) Elem(name, text string) {
	x.Open(name)
	x.Text(text)
	x.Close(name)
}

// ElemIfNotEmpty writes an element unless text is empty.
func (x *Writer) ElemIfNotEmpty(name, text string) {
	if text != "" {
		x.Elem(name, text)
	}
}

// Number writes an element with a decimal number.
func (x *Writer) Number(name string, n int64) {
	x.Open(name)
	x.B = strconv.AppendInt(x.B, n, 10)
	x.Close(name)
}

// Boolean writes an element with true or false.
func (x *Writer) Boolean(name string, v bool) {
	x.Open(name)
	x.B = strconv.AppendBool(x.B, v)
	x.Close(name)
}

// Time writes an element with t in UTC, formatted with TimeLayout.
func (x *Writer) Time(name string, t time.Time) {
	x.Open(name)
	x.B = appendTime(x.B, t.UTC())
	x.Close(name)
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

// ETag writes an ETag element, adding the quotes.
func (x *Writer) ETag(tag string) {
	x.B = append(x.B, "<ETag>&quot;"...)
	x.Text(tag)
	x.B = append(x.B, "&quot;</ETag>"...)
}

// Text appends escaped character data. Keys may contain characters that XML 1.0 forbids. Like AWS,
// Text writes them as numeric references. Clients that list such keys use encoding-type=url.
func (x *Writer) Text(s string) {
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
			x.B = append(x.B, s[from:i]...)
			x.B = append(x.B, ref...)
			from = i + n
		}
		i += n
	}
	x.B = append(x.B, s[from:]...)
}

// Key writes an element that contains an object key or prefix. The text is percent-encoded if
// urlEncode is true.
func (x *Writer) Key(name, text string, encode bool) {
	x.Open(name)
	if encode {
		x.B = AppendURL(x.B, text)
	} else {
		x.Text(text)
	}
	x.Close(name)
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
