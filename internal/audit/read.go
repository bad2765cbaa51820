package audit

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
)

// scanLines calls f for each line of a file until f returns false. Lines are passed without the
// trailing newline. The last line may be incomplete.
func scanLines(path string, f func(line []byte) bool) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	r := bufio.NewReaderSize(file, 256<<10)
	var long []byte
	for {
		part, err := r.ReadSlice('\n')
		if len(long) == 0 { // skip the hole that release 0.3.0 left in a truncated file
			part = bytes.TrimLeft(part, "\x00")
		}
		switch {
		case errors.Is(err, bufio.ErrBufferFull) && len(long)+len(part) <= maxStoredLine:
			long = append(long, part...)
			continue
		case errors.Is(err, io.EOF) && len(part)+len(long) == 0:
			return nil
		case err != nil && !errors.Is(err, io.EOF):
			return err
		}
		line := part
		if len(long) > 0 {
			line = append(long, part...)
			long = long[:0]
		}
		if !f(bytes.TrimSuffix(line, []byte("\n"))) || err != nil {
			return nil
		}
	}
}

// storedLine is a parsed line of a log file, including its trailer.
type storedLine struct {
	Entry
	Seq      uint64   `json:"seq"`
	ChainSum string   `json:"chain"`
	Original *trailer `json:"original"` // for archived lines, the trailer from the main log
}

func parseLine(line []byte) (parsed storedLine, err error) {
	err = json.Unmarshal(line, &parsed)
	return parsed, err
}

// firstLine returns the first line of a file. It returns the zero value if the file is missing or
// empty, or if the line is corrupt.
func firstLine(path string) (first storedLine) {
	_ = scanLines(path, func(line []byte) bool {
		first, _ = parseLine(line)
		return false
	})
	return first
}
