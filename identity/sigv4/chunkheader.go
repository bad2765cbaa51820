package sigv4

import (
	"bufio"
	"errors"
	"strconv"
	"strings"
)

// nextChunk reads the header of the next chunk, which must not be empty.
func (c *chunkReader) nextChunk() error {
	size, err := c.readChunkHeader()
	if err != nil {
		return err
	}
	if size == 0 || size > c.remaining {
		return incompleteBody(msgWrongLength, nil)
	}
	c.chunkRemaining = size
	return nil
}

// readChunkHeader reads the CRLF that ends the previous chunk, followed by
// "hex-size[;chunk-signature=…]CRLF". It returns the size.
func (c *chunkReader) readChunkHeader() (int64, error) {
	if c.started {
		if err := c.expectBlankLine(malformedChunk); err != nil {
			return 0, err
		}
	}
	c.started = true
	line, err := c.readLine()
	if err != nil {
		return 0, err
	}
	line, ok := strings.CutSuffix(line, "\r\n")
	if !ok {
		return 0, malformedChunk()
	}
	if c.chain != nil {
		const ext = ";chunk-signature="
		i := strings.IndexByte(line, ';')
		if i < 0 || !strings.HasPrefix(line[i:], ext) || len(line)-i-len(ext) != len(c.claimedSignature) {
			return 0, malformedChunk()
		}
		copy(c.claimedSignature[:], line[i+len(ext):])
		line = line[:i]
	}
	return parseChunkSize(line)
}

// readLine reads a line of at most maxLineLen bytes, including the LF.
func (c *chunkReader) readLine() (string, error) {
	b, err := c.src.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		return "", malformedChunk()
	}
	if err != nil {
		return "", translateReadError(err)
	}
	return string(b), nil
}

// parseChunkSize parses a hexadecimal chunk size.
func parseChunkSize(s string) (int64, error) {
	n, err := strconv.ParseUint(s, 16, 63)
	if err != nil || len(s) > maxHexSize {
		return 0, malformedChunk()
	}
	return int64(n), nil
}

func malformedChunk() error {
	return invalidRequest("The aws-chunked encoding of the body is malformed.")
}
