package audit

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/maphash"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Report is the result of verifying one log.
type Report struct {
	Node  string `json:"node"` // node name in the last line
	LogID string `json:"logid,omitempty"`
	// Archive is set if the log is an archive, which has its own sequence numbers.
	Archive bool      `json:"archive,omitempty"`
	First   uint64    `json:"first"` // sequence number
	Last    uint64    `json:"last"`
	Lines   uint64    `json:"lines"`
	From    time.Time `json:"from"`
	To      time.Time `json:"to"`
	// Faults lists the positions where lines are missing or were altered.
	Faults []Fault `json:"faults"`
	// Lost is the number of lines that the node failed to write.
	Lost uint64 `json:"lost"`
	// TrimmedThrough is the sequence number of the last line whose deletion the node has recorded.
	TrimmedThrough uint64 `json:"trimmed_through,omitempty"`
	// Crashes lists the times at which the node started after an unclean shutdown. Lines from just
	// before a crash may be missing.
	Crashes []time.Time `json:"crashes"`
}

// Fault describes a line that does not continue the hash chain.
type Fault struct {
	File string `json:"file"`
	Line int    `json:"line"`
	What string `json:"what"`
}

// maxFaults is the maximum number of faults reported per log. Without a limit, a file that is not
// an audit log would produce a fault for every line.
const maxFaults = 100

// Verify checks the hash chains in the given files. The files may be in any order and may come from
// several nodes. A file written by an event target may also contain duplicates and interleaved
// lines from several nodes. Verify returns an error only if a file cannot be read.
func Verify(paths []string) ([]*Report, error) {
	parts, err := sortFiles(paths)
	if err != nil {
		return nil, err
	}
	var c chainSet
	for _, p := range parts {
		var v *verifier // A corrupt line is attributed to the chain of the previous line.
		number := 0
		if err := scanLines(p.path, func(line []byte) bool {
			number++
			w, err := parseLine(line)
			if v == nil || err == nil && w.Seq > 0 && !p.singleChain {
				v = c.verifierForLine(line, &w)
			}
			v.file, v.line = p.path, number
			v.verifyLine(line, &w, err)
			return true
		}); err != nil {
			return nil, err
		}
		if number == 0 && !hasRotatedCopy(p.path, paths) {
			c.reports = append(c.reports, &Report{Node: p.path, Faults: []Fault{{p.path, 0, "the file is empty"}}, Crashes: []time.Time{}})
		}
	}
	// Archives come last, so that the first report for a node's directory is about the log itself.
	archives := slices.DeleteFunc(slices.Clone(c.reports), func(r *Report) bool { return !r.Archive })
	return append(slices.DeleteFunc(c.reports, func(r *Report) bool { return r.Archive }), archives...), nil
}

// hasRotatedCopy reports whether paths includes a rotated copy of the file at path, such as
// audit-N.log.1 for audit-N.log. In that case, the file at path is allowed to be empty.
func hasRotatedCopy(path string, paths []string) bool {
	stem, _, ok := strings.Cut(filepath.Base(path), suffix)
	return ok && slices.ContainsFunc(paths, func(other string) bool {
		name := filepath.Base(other)
		return name != filepath.Base(path) && strings.HasPrefix(name, stem+suffix)
	})
}

// chainSet assigns lines to the logs that they belong to.
type chainSet struct {
	verifiers []*verifier
	reports   []*Report
}

// verifierForLine returns the verifier of the log that a line belongs to. It creates a verifier if
// the line is the first of its log.
//
// Lines are normally matched by log ID, but release 0.3.0 did not write IDs. If the line or the log
// has no ID, the line is assigned to the log whose hash chain it continues. If there is no such
// log, it is assigned to the log with the same node name.
func (c *chainSet) verifierForLine(line []byte, parsed *storedLine) *verifier {
	var named *verifier
	cut := bytes.LastIndex(line, []byte(chainKey))
	for _, v := range c.verifiers {
		if parsed.LogID != "" && v.LogID == parsed.LogID {
			return v
		}
	}
	for _, v := range c.verifiers {
		switch {
		case parsed.LogID != "" && v.LogID != "", v.Archive != isArchived(parsed):
		case cut >= 0 && parsed.Seq == v.Last+1 && chainHash(v.chain, line[:cut]) == parsed.ChainSum:
			return v
		case named == nil && (v.Node == parsed.Node || v.names[parsed.Node]):
			named = v
		}
	}
	if named != nil {
		return named
	}
	v := &verifier{
		Report: &Report{Node: parsed.Node, Archive: isArchived(parsed), Faults: []Fault{}, Crashes: []time.Time{}},
		names:  map[string]bool{}, recent: map[uint64]uint64{}, seed: maphash.MakeSeed(),
	}
	c.verifiers, c.reports = append(c.verifiers, v), append(c.reports, v.Report)
	return v
}

func isArchived(line *storedLine) bool { return archiveName(line.LogID) != "" }

// archiveName returns the directory name of the archive with the given log ID, or "" if the ID
// belongs to a main log.
func archiveName(logID string) string {
	for _, kind := range []archiveKind{changeArchive, sessionArchive} {
		if strings.HasSuffix(logID, kind.idSuffix()) {
			return kind.dir
		}
	}
	return ""
}

// ArchiveName returns "changes" or "sessions" if r describes an archive, and "" otherwise.
func (r *Report) ArchiveName() string { return archiveName(r.LogID) }

// fileHead holds the path of a file and the fields of its first line: node, log ID, sequence number
// and time.
type fileHead struct {
	path     string
	node, id string
	first    uint64
	at       time.Time
	// singleChain is set if the file was written by a node rather than by a target. Such a file
	// holds exactly one chain.
	singleChain bool
}

// sortFiles orders files by time. Files from the same node are ordered by sequence number instead,
// because the node's clock may have jumped.
func sortFiles(paths []string) ([]fileHead, error) {
	var parts []fileHead
	for _, path := range paths {
		p := fileHead{path: path}
		if err := scanLines(path, func(line []byte) bool {
			w, _ := parseLine(line) // Verify reports a corrupt line later.
			p.node, p.id, p.first, p.at = w.Node, w.LogID, w.Seq, w.Time
			p.singleChain = w.Event == EventFile && filepath.Base(path) == fileName(w.Seq)
			return false
		}); err != nil {
			return nil, err
		}
		parts = append(parts, p)
	}
	slices.SortStableFunc(parts, func(a, b fileHead) int { return a.at.Compare(b.at) })
	sortWithinGroups(parts, func(p fileHead) string { return p.node })
	sortWithinGroups(parts, func(p fileHead) string { return p.id })
	return parts, nil
}

// sortWithinGroups groups files by key and sorts each group by sequence number. Each group keeps
// the slice positions that it occupied before. Files with an empty key do not move.
func sortWithinGroups(files []fileHead, key func(fileHead) string) {
	places := map[string][]int{}
	for i, p := range files {
		places[key(p)] = append(places[key(p)], i)
	}
	delete(places, "")
	for _, at := range places {
		var own []fileHead
		for _, i := range at {
			own = append(own, files[i])
		}
		slices.SortStableFunc(own, func(a, b fileHead) int { return cmp.Compare(a.first, b.first) })
		for n, i := range at {
			files[i] = own[n]
		}
	}
}

// duplicateWindow is the number of recent lines that a verifier tracks to detect duplicates. After
// a failure, a target can receive up to one batch twice.
const duplicateWindow = 2 * maxShipLines

type verifier struct {
	*Report
	file  string
	line  int
	chain string
	names map[string]bool // all names that the node has had
	// recent maps the sequence numbers of recent lines to their maphash values.
	recent map[uint64]uint64
	seed   maphash.Seed
}

func (v *verifier) addFault(format string, args ...any) {
	if len(v.Faults) < maxFaults {
		v.Faults = append(v.Faults, Fault{v.file, v.line, fmt.Sprintf(format, args...)})
	}
}

func (v *verifier) verifyLine(line []byte, parsed *storedLine, parseErr error) {
	cut := bytes.LastIndex(line, []byte(chainKey))
	if parseErr != nil || cut < 0 || parsed.Seq == 0 {
		v.addFault("not a complete audit log line")
		return
	}
	text := maphash.Bytes(v.seed, line)
	if was, known := v.recent[parsed.Seq]; known && was == text {
		return // duplicate
	}
	v.Lines++
	before := v.chain
	switch {
	case v.Last == 0:
		v.First, v.From = parsed.Seq, parsed.Time
		before = parsed.Chain // the chain hash that precedes this file; "" at the start of the log
	case parsed.Seq <= v.Last:
		v.addFault("line number %d comes after number %d", parsed.Seq, v.Last)
		return
	case parsed.Seq > v.Last+1:
		v.addFault("%d lines are missing before this line (numbers %d to %d)", parsed.Seq-v.Last-1, v.Last+1, parsed.Seq-1)
		before = parsed.Chain
	}
	known := before != "" || parsed.Seq == 1
	// The input starts in the middle of a file, so the previous hash is unknown.
	if v.Last == 0 && parsed.Event != EventFile {
		known = false
	}
	if known && chainHash(before, line[:cut]) != parsed.ChainSum {
		v.addFault("number %d was altered, or does not follow number %d", parsed.Seq, parsed.Seq-1)
	}
	v.Last, v.To, v.chain = parsed.Seq, parsed.Time, parsed.ChainSum
	v.Node, v.LogID, v.names[parsed.Node] = parsed.Node, cmp.Or(parsed.LogID, v.LogID), true
	v.recent[parsed.Seq] = text
	delete(v.recent, parsed.Seq-duplicateWindow)
	switch {
	case parsed.Event == EventDamage && parsed.Trimmed != nil:
		v.addFault("lines %d to %d of the log were altered or incomplete when their changes were archived", parsed.Trimmed.First, parsed.Trimmed.Last)
	case parsed.Event == EventTrim && parsed.Trimmed != nil:
		v.TrimmedThrough = parsed.Trimmed.Last
		if parsed.Error != "" {
			v.addFault("the node deleted lines %d to %d, but could not archive their changes", parsed.Trimmed.First, parsed.Trimmed.Last)
		}
	case parsed.Event == EventGap:
		v.Lost += parsed.Lost
	case parsed.Event == EventStart && parsed.Clean != nil && !*parsed.Clean:
		v.Crashes = append(v.Crashes, parsed.Time)
	}
}
