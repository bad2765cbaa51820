package form

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"mime"
	"net/http"
	"slices"
	"strings"

	"holdfast/api/s3/s3err"
	"holdfast/internal/kind"
)

// Limits for browser POST forms.
const (
	MaxFields      = 20 << 10 // total size of field names and values before the file, as on AWS
	maxPostHead    = 64 << 10 // bytes before the file, including boundaries and part headers
	maxPostCount   = 256      // number of fields
	maxPostLine    = 8 << 10  // length of a part header line
	postBuffer     = 16 << 10
	ReadAhead      = 1 << 20  // files up to this size are buffered to determine their length
	MaxTrailing    = 64 << 10 // bytes allowed after a file larger than ReadAhead
	maxBoundaryLen = 70       // RFC 2046
	// HeadMemory is the number of bytes needed to parse the part of a form that precedes the file.
	// It covers the read buffer, one line and two copies of the fields.
	HeadMemory = postBuffer + maxPostLine + 2*MaxFields
)

// Form parses multipart/form-data. It reads the fields that precede the file and then streams
// the file.
type Form struct {
	src    *countingReader
	br     *bufio.Reader
	delim  []byte // "\r\n--boundary"
	ended  bool   // the current part has been read up to its delimiter
	fields map[string]string
	name   string      // file name sent by the browser
	policy *postPolicy // nil for an anonymous form
	size   int64       // bytes that the reader from OpenFile yields
}

// countingReader counts the bytes read and fails after limit bytes. A limit of -1 means no limit.
type countingReader struct {
	r        io.Reader
	n, limit int64
}

func (c *countingReader) Read(p []byte) (int, error) {
	if c.limit >= 0 {
		left := c.limit - c.n
		if left <= 0 {
			return 0, s3err.Standard(kind.PostFieldsTooLarge)
		}
		p = p[:min(int64(len(p)), left)]
	}
	n, err := c.r.Read(p)
	c.n += int64(n)
	return n, err
}

// ParseBoundary returns the boundary of a multipart/form-data content type, or "" for any other
// type.
func ParseBoundary(contentType string) string {
	typ, params, err := mime.ParseMediaType(contentType)
	if b := params["boundary"]; err == nil && typ == "multipart/form-data" && len(b) <= maxBoundaryLen {
		return b
	}
	return ""
}

func newPostForm(r io.Reader, boundary string) *Form {
	src := &countingReader{r: r, limit: maxPostHead}
	return &Form{src: src, br: bufio.NewReaderSize(src, postBuffer), delim: []byte("\r\n--" + boundary), fields: map[string]string{}}
}

// readFields reads the form up to the first byte of the file.
func (f *Form) readFields() error {
	line, err := f.readLine()
	if err != nil {
		return err
	}
	if line != string(f.delim[2:]) {
		return s3err.Standard(kind.MalformedPost)
	}
	size := 0
	for range maxPostCount {
		name, err := f.readPartHeader()
		if err != nil {
			return err
		}
		f.ended = false
		lower := strings.ToLower(name)
		if lower == "file" {
			f.src.limit = -1
			return nil
		}
		value, err := io.ReadAll(f)
		if err != nil {
			return err
		}
		if size += len(name) + len(value); size > MaxFields {
			return s3err.Standard(kind.PostFieldsTooLarge)
		}
		if before, twice := f.fields[lower]; twice { // join the values, as for a repeated header
			value = append([]byte(before+","), value...)
		}
		f.fields[lower] = string(value)
		last, err := f.readDelimiter()
		if err != nil {
			return err
		}
		if last {
			return s3err.Standard(kind.PostFileCount)
		}
	}
	return s3err.Standard(kind.PostFieldsTooLarge)
}

// readLine reads a line and strips the trailing CRLF.
func (f *Form) readLine() (string, error) {
	b, err := f.br.ReadSlice('\n')
	if err != nil {
		return "", formError(err)
	}
	if len(b) > maxPostLine || !bytes.HasSuffix(b, []byte("\r\n")) {
		return "", s3err.Standard(kind.MalformedPost)
	}
	return string(b[:len(b)-2]), nil
}

// formError converts a parse failure to the corresponding S3 error.
func formError(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, bufio.ErrBufferFull) {
		return s3err.Standard(kind.MalformedPost)
	}
	return err
}

// readPartHeader reads the header lines of a part and returns its field name.
func (f *Form) readPartHeader() (string, error) {
	var name string
	for {
		line, err := f.readLine()
		if err != nil {
			return "", err
		}
		if line == "" {
			break
		}
		header, value, ok := strings.Cut(line, ":")
		if !ok {
			return "", s3err.Standard(kind.MalformedPost)
		}
		if !strings.EqualFold(header, "Content-Disposition") {
			continue
		}
		typ, params, err := mime.ParseMediaType(strings.TrimSpace(value))
		if err != nil || typ != "form-data" || name != "" {
			return "", s3err.Standard(kind.MalformedPost)
		}
		name, f.name = params["name"], params["filename"]
	}
	if name == "" {
		return "", s3err.Standard(kind.MalformedPost)
	}
	return name, nil
}

// Read reads from the current part and returns io.EOF at its delimiter.
func (f *Form) Read(p []byte) (int, error) {
	if f.ended {
		return 0, io.EOF
	}
	if len(p) == 0 {
		return 0, nil
	}
	b, err := f.br.Peek(max(len(f.delim), f.br.Buffered()))
	if err != nil {
		return 0, formError(err)
	}
	n := bytes.Index(b, f.delim)
	switch {
	case n == 0:
		f.ended = true
		return 0, io.EOF
	case n < 0:
		n = len(b) - len(f.delim) + 1 // the remaining bytes may be the start of a delimiter
	}
	n = copy(p, b[:n])
	_, _ = f.br.Discard(n)
	return n, nil
}

// readDelimiter consumes the delimiter after a part and reports whether it ends the form.
func (f *Form) readDelimiter() (last bool, err error) {
	if _, err := f.br.Discard(len(f.delim)); err != nil {
		return false, formError(err)
	}
	b, err := f.br.Peek(2)
	switch {
	case err != nil:
		return false, formError(err)
	case string(b) == "--":
		return true, nil
	case string(b) != "\r\n":
		return false, s3err.Standard(kind.MalformedPost)
	}
	_, _ = f.br.Discard(2)
	return false, nil
}

// OpenFile returns a reader for the form's file and the number of bytes that the reader yields. A
// file of up to ReadAhead bytes is buffered in full, and complete is true. For a larger file,
// the reader yields only the first part, and ReadTail returns the rest. The length of that first
// part is derived from contentLength and MaxTrailing.
//
// OpenFile and ReadTail check the size of the file against the policy.
//
// OpenFile calls reserve to wait for the memory that the read-ahead buffer needs. For a larger
// file, the reader calls release once that buffer has been consumed.
func (f *Form) OpenFile(contentLength int64, reserve func(int64) error, release func()) (r io.Reader, size int64, complete bool, err error) {
	start := f.src.n - int64(f.br.Buffered())
	capacity := int64(ReadAhead + 1 + bytes.MinRead)
	if contentLength >= 0 {
		capacity = min(capacity, max(0, contentLength-start)+bytes.MinRead)
	}
	if err := reserve(capacity); err != nil {
		return nil, 0, false, err
	}
	ahead := bytes.NewBuffer(make([]byte, 0, capacity))
	n, err := io.CopyN(ahead, f, ReadAhead+1)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, 0, false, err
	}
	if n <= ReadAhead {
		return ahead, n, true, f.policy.checkSize(n, true)
	}
	if contentLength < 0 {
		return nil, 0, false, s3err.Standard(kind.MissingContentLength)
	}
	f.size = max(n, contentLength-start-MaxTrailing)
	return &exactReader{r: io.MultiReader(&notifyingReader{ahead, release}, f), left: f.size}, f.size, false, f.policy.checkSize(f.size, false)
}

// notifyingReader calls onDone when the underlying reader is exhausted.
type notifyingReader struct {
	io.Reader
	onDone func()
}

func (r *notifyingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil {
		r.Reader = http.NoBody // let the buffer be garbage collected
		r.onDone()
	}
	return n, err
}

// ReadTail returns the rest of the file. It must be called after the reader from OpenFile is
// exhausted. Form fields that follow the file are ignored.
func (f *Form) ReadTail() ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(f, MaxTrailing+1))
	switch {
	case err != nil:
		return b, err
	case len(b) > MaxTrailing: // the body is longer than its declared length
		return b, s3err.Standard(kind.MalformedPost)
	}
	return b, f.policy.checkSize(f.size+int64(len(b)), true)
}

// exactReader reads a fixed number of bytes from the start of the file. If the file ends early, the
// form has more than MaxTrailing bytes after the file, and Read returns an error.
type exactReader struct {
	r    io.Reader
	left int64
}

func (r *exactReader) Read(p []byte) (int, error) {
	if r.left == 0 {
		return 0, io.EOF
	}
	n, err := r.r.Read(p[:min(int64(len(p)), r.left)])
	if r.left -= int64(n); errors.Is(err, io.EOF) && r.left > 0 {
		err = kind.New(kind.MalformedPost, "The body of your POST request has more than %d bytes after the file.", MaxTrailing)
	}
	return n, err
}

const fileVariable = "${filename}"

// expandFilename replaces ${filename} in all fields. Some browsers send a full path, so only the
// last element is used.
func (f *Form) expandFilename() error {
	name := f.name[strings.LastIndexAny(f.name, `/\`)+1:]
	size := 0
	for field, value := range f.fields {
		n := strings.Count(value, fileVariable)
		if size += len(value) + n*(len(name)-len(fileVariable)); size > MaxFields {
			return s3err.Standard(kind.PostFieldsTooLarge)
		}
		if n > 0 {
			f.fields[field] = strings.ReplaceAll(value, fileVariable, name)
		}
	}
	return nil
}

// missingFields returns the subset of names that are absent from the form.
func (f *Form) missingFields(names ...string) []string {
	return slices.DeleteFunc(names, func(name string) bool {
		_, ok := f.fields[strings.ToLower(name)]
		return ok
	})
}
