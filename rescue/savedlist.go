package rescue

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"

	"github.com/zeebo/xxh3"
)

// savedList reads the version list of an earlier run key by key. The lines of a key can be anywhere
// in the list, so an index links each line to the previous line of its key.
type savedList struct {
	file     *os.File
	space    *scratchSpace
	last     *diskMap[int64] // by key: offset of the last line
	previous *diskMap[int64] // by offset of a line: offset of the previous line of the same key
}

// openSavedList opens the list at path, and builds its index in scratchDir.
func openSavedList(path, scratchDir string) (*savedList, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	space := &scratchSpace{dir: scratchDir}
	l := &savedList{file: f, space: space, last: newDiskMap[int64](space), previous: newDiskMap[int64](space)}
	err = l.forEachLine(func(e *Entry, offset int64) error {
		if e.State == Recovered || e.State == Sealed {
			if before, found := l.last.lookup(keyHash(e)); found {
				l.previous.set(offsetKey(offset), before)
			}
			l.last.set(keyHash(e), offset)
		}
		return space.err()
	})
	if err != nil {
		return nil, errors.Join(err, l.close())
	}
	return l, nil
}

func (l *savedList) close() error { return errors.Join(l.space.close(), l.file.Close()) }

func offsetKey(offset int64) xxh3.Uint128 { return xxh3.Uint128{Lo: uint64(offset)} }

func (l *savedList) decoderAt(offset int64) *json.Decoder {
	return json.NewDecoder(bufio.NewReader(io.NewSectionReader(l.file, offset, math.MaxInt64-offset)))
}

func (l *savedList) forEachLine(visit func(e *Entry, offset int64) error) error {
	for lines := l.decoderAt(0); ; {
		e, offset := &Entry{}, lines.InputOffset()
		if err := lines.Decode(e); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("%s: %w", l.file.Name(), err)
		}
		if err := visit(e, offset); err != nil {
			return err
		}
	}
}

// forEachKey calls visit with the saved versions of each key, oldest first.
func (l *savedList) forEachKey(visit func(versions []Entry) error) error {
	return l.forEachLine(func(e *Entry, offset int64) error {
		if last, found := l.last.lookup(keyHash(e)); !found || last != offset {
			return l.space.err()
		}
		versions := []Entry{*e}
		for at, found := l.previous.lookup(offsetKey(offset)); found && l.space.err() == nil; at, found = l.previous.lookup(offsetKey(at)) {
			var earlier Entry
			if err := l.decoderAt(at).Decode(&earlier); err != nil {
				return fmt.Errorf("%s: %w", l.file.Name(), err)
			}
			versions = append(versions, earlier)
		}
		if err := l.space.err(); err != nil {
			return err
		}
		slices.Reverse(versions)
		return visit(orderSavedVersions(versions))
	})
}

// orderSavedVersions prepares the entries of one key for sending, and sorts them oldest first.
func orderSavedVersions(versions []Entry) []Entry {
	recovered := map[xxh3.Uint128]bool{}
	for i := range versions {
		if e := &versions[i]; e.State == Recovered {
			e.RewrappedMs = 0 // the file is not encrypted
			recovered[versionHash(e)] = true
		} else {
			e.loadRewrappedMs()
		}
	}
	// Drop the Sealed entries of versions that were later decrypted. A run that was killed can
	// leave such entries behind.
	versions = slices.DeleteFunc(versions, func(e Entry) bool { return e.State == Sealed && recovered[versionHash(&e)] })
	slices.SortStableFunc(versions, func(a, b Entry) int { return cmp.Or(cmp.Compare(b.Newer, a.Newer), a.Modified.Compare(b.Modified)) })
	return versions
}
