package sigv4

import (
	"crypto/sha256"
	"crypto/subtle"
	"io"
	"slices"
	"strings"
)

// finish reads and verifies everything after the last data byte: the final empty chunk, the
// trailers and the end of the stream.
func (c *chunkReader) finish() error {
	size, err := c.readChunkHeader()
	if err != nil {
		return err
	}
	if size != 0 {
		return incompleteBody(msgWrongLength, nil)
	}
	if c.chain != nil {
		if err := c.verifyChunk(); err != nil { // signature of the empty chunk
			return err
		}
	}
	if c.trailers != nil {
		return c.readTrailers()
	}
	if err := c.expectBlankLine(malformedChunk); err != nil {
		return err
	}
	return c.expectEOF()
}

// readTrailers reads the trailers in any of the forms described in doc.go.
func (c *chunkReader) readTrailers() error {
	signature := ""
	for signature == "" {
		name, value, err := c.readTrailerLine()
		if err != nil {
			return err
		}
		if name == "" {
			break
		}
		if name == trailerSignatureName && c.trailersSigned {
			signature = value
		} else if err := c.addTrailer(name, value); err != nil {
			return err
		}
	}
	switch {
	case !c.trailersSigned:
		if _, err := c.src.Peek(1); err != io.EOF { //nolint:errorlint // as in expectEOF
			if err := c.expectBlankLine(toErrorFunc(malformedTrailer)); err != nil {
				return err
			}
		}
	case signature == "": // a blank line preceded the signature
		name, value, err := c.readTrailerLine()
		if err != nil {
			return err
		}
		if name != trailerSignatureName {
			return malformedTrailer()
		}
		signature = value
		fallthrough
	default:
		if err := c.expectBlankLine(toErrorFunc(malformedTrailer)); err != nil {
			return err
		}
	}
	if err := c.expectEOF(); err != nil {
		return err
	}
	return c.verifyTrailers(signature)
}

// readTrailerLine reads a "name:value" line. It returns an empty name for a blank line.
func (c *chunkReader) readTrailerLine() (name, value string, _ error) {
	line, err := c.readLine()
	if err != nil {
		return "", "", err
	}
	if line == "\r\n" {
		return "", "", nil
	}
	line = strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r")
	name, value, found := strings.Cut(line, ":")
	name, value = strings.ToLower(name), strings.Trim(value, " \t")
	if !found || !isLowerHeaderName(name) || value == "" || !isGraphicASCII(value) {
		return "", "", malformedTrailer()
	}
	return name, value, nil
}

// addTrailer stores a trailer. It rejects duplicate and undeclared trailers.
func (c *chunkReader) addTrailer(name, value string) error {
	if _, twice := c.trailers[name]; twice || !slices.Contains(c.declaredTrailers, name) {
		return malformedTrailer()
	}
	c.trailers[name] = value
	return nil
}

// verifyTrailers checks that all declared trailers were received, and verifies their signature.
func (c *chunkReader) verifyTrailers(signature string) error {
	if len(c.trailers) != len(c.declaredTrailers) {
		return malformedTrailer()
	}
	if !c.trailersSigned {
		return nil
	}
	names := slices.Sorted(slices.Values(c.declaredTrailers))
	var text []byte
	for _, name := range names {
		text = append(text, name...)
		text = append(text, ':')
		text = append(text, c.trailers[name]...)
		text = append(text, '\n')
	}
	sum := sha256.Sum256(text)
	c.chain.signTrailer(&sum)
	if subtle.ConstantTimeCompare([]byte(signature), c.chain.prev[:]) != 1 {
		return signatureMismatch()
	}
	return nil
}

// expectBlankLine reads a line. If the line is not a lone CRLF, it returns the result of newError.
func (c *chunkReader) expectBlankLine(newError func() error) error {
	line, err := c.readLine()
	if err != nil {
		return err
	}
	if line != "\r\n" {
		return newError()
	}
	return nil
}

// expectEOF returns an error unless the body has ended.
func (c *chunkReader) expectEOF() error {
	switch _, err := c.src.ReadByte(); {
	case err == nil:
		return incompleteBody("The body has unexpected data after its last chunk.", nil)
	case err == io.EOF: //nolint:errorlint // a wrapped EOF is not a clean end of stream
		return nil
	default:
		return translateReadError(err)
	}
}

func toErrorFunc(f func() *Error) func() error { return func() error { return f() } }
