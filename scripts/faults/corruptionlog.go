package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// corruptionMessages holds substrings of the messages that a node logs when it detects silent
// corruption.
var corruptionMessages = []string{
	"silent corruption",
	"identify the corrupt shards",
	"cached data is corrupt",
	"checksum verification found corrupt shards",
	"corrupt shards are still being rebuilt",
	"checksum mismatch while reading object",
	"does not match its stored checksum",
}

// legacyCorruptionMessages is the equivalent of corruptionMessages for releases up to 0.3.0.
var legacyCorruptionMessages = []string{"wrong bytes", "another checksum than it was stored with"}

// checkCorruptionLogs returns an error if any node has logged silent corruption. Once the data has
// been repaired, the drives look correct, so the logs are the only evidence.
func (f *fleet) checkCorruptionLogs() (err error) {
	for _, m := range f.allNodes() {
		line, readErr := firstMatchingLine(m.logPath(), slices.Concat(corruptionMessages, legacyCorruptionMessages))
		if line != "" {
			readErr = fmt.Errorf("%s detected corrupt data: %s", m.host.Name, line)
		}
		err = errors.Join(err, readErr)
	}
	return err
}

// firstMatchingLine returns the first line of the file that contains any of the substrings, or ""
// if there is none.
func firstMatchingLine(path string, substrings []string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = file.Close() }()
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		for _, w := range substrings {
			if strings.Contains(lines.Text(), w) {
				return lines.Text(), nil
			}
		}
	}
	return "", lines.Err()
}
