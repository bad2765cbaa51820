package fsm

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"holdfast/proto/metapb"
)

var rewrite = flag.Bool("rewrite", false, "update the expected output in testdata/script")

// TestScripts runs testdata/script/*.txt. Each block consists of commands, a "----" line, the
// expected output, and a blank line. IDs are short names padded with zeros. Each command gets the
// next log index, and its time is that index in seconds. Run with -rewrite to update the expected
// output, then review the diff.
func TestScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/script/*.txt")
	if err != nil || len(files) < 5 {
		t.Fatal("no scripts", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			group := uint32(1)
			if strings.HasPrefix(filepath.Base(file), "system") {
				group = 0
			}
			r := &script{s: newGuardStore(t), group: group}
			got := r.runFile(string(text))
			if *rewrite {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			g, w := strings.Split(got, "\n"), strings.Split(string(text), "\n")
			for i := range min(len(g), len(w)) {
				if g[i] != w[i] {
					t.Fatalf("%s:%d\n got: %s\nwant: %s", file, i+1, g[i], w[i])
				}
			}
			if len(g) != len(w) {
				t.Fatalf("%s: %d lines, expected %d", file, len(g), len(w))
			}
		})
	}
}

type script struct {
	s     *guardStore
	group uint32
	index uint64
}

func (sc *script) runFile(text string) string {
	var out strings.Builder
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	for i := 0; i < len(lines); i++ {
		line := lines[i]
		if line == "----" { // skip the expected output
			for i+1 < len(lines) && lines[i+1] != "" {
				i++
			}
			continue
		}
		out.WriteString(line + "\n")
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		block := []string{line}
		for i+1 < len(lines) && lines[i+1] != "----" && lines[i+1] != "" {
			i++
			block = append(block, lines[i])
			out.WriteString(lines[i] + "\n")
		}
		out.WriteString("----\n")
		for _, l := range block {
			out.WriteString(sc.runLine(l))
		}
	}
	return out.String()
}

// scriptArgs holds the positional arguments and name=value options of a script line.
type scriptArgs struct {
	args []string
	opts map[string]string
}

func parseScriptLine(line string) (string, scriptArgs) {
	f := strings.Fields(line)
	w := scriptArgs{opts: map[string]string{}}
	for _, s := range f[1:] {
		if name, value, ok := strings.Cut(s, "="); ok {
			w.opts[name] = value
		} else {
			w.args = append(w.args, s)
		}
	}
	return f[0], w
}

func (a scriptArgs) arg(i int) string {
	if i < len(a.args) {
		return strings.NewReplacer("~", "\x00", "_", " ").Replace(a.args[i])
	}
	return ""
}

func (a scriptArgs) opt(name string) string {
	return strings.NewReplacer("~", "\x00", "_", " ").Replace(a.opts[name])
}

func (a scriptArgs) has(flag string) bool { return slices.Contains(a.args, flag) }

func (a scriptArgs) num(name string) int64 {
	n, _ := strconv.ParseInt(a.opts[name], 10, 64)
	return n
}

func idFromName(name string) []byte {
	if name == "" || name == "-" {
		return nil
	}
	return append([]byte(name), make([]byte, 16-len(name))...)
}

func dataIDFromName(group uint32, name string) []byte {
	return append(binary.BigEndian.AppendUint32(nil, group), idFromName(name)[:12]...)
}

func dataIDsFromNames(group uint32, list []string) (ids [][]byte) {
	for _, n := range list {
		ids = append(ids, dataIDFromName(group, n))
	}
	return ids
}

func nameFromID(b []byte) string {
	if len(b) == 16 && b[0] == 0 && b[1] == 0 {
		b = b[4:]
	}
	return cmp.Or(string(bytes.TrimRight(b, "\x00")), "-")
}

func (a scriptArgs) mode() metapb.Versioning {
	switch a.opts["mode"] {
	case "enabled":
		return metapb.Versioning_ENABLED
	case "suspended":
		return metapb.Versioning_SUSPENDED
	}
	return metapb.Versioning_UNVERSIONED
}

// retention parses the option lock=mode:seconds. It returns nil if the option is absent.
func (a scriptArgs) retention() *metapb.Retention {
	mode, until, ok := strings.Cut(a.opts["lock"], ":")
	if !ok {
		return nil
	}
	n, _ := strconv.ParseInt(until, 10, 64)
	r := &metapb.Retention{Mode: metapb.Retention_Mode(metapb.Retention_Mode_value[mode]), UntilMs: n * 1000}
	if mode == "UNKNOWN" {
		r.Mode = 9
	}
	return r
}

func (a scriptArgs) condition() *metapb.Condition {
	return &metapb.Condition{IfMatch: a.opt("if-match"), IfNoneMatch: a.opt("if-none-match"), IfVersion: idFromName(a.opt("if-version")),
		IfModifiedMs: a.num("if-modified"), IfSize: a.num("if-size")}
}

// parsePart parses the option data=name:size[:drives] or inline=text. Each drive is a letter, or -
// for a missing shard.
func (sc *script) parsePart(number uint32, w scriptArgs) *metapb.Part {
	p := &metapb.Part{Number: number, Etag: w.opt("etag"), StreamId: idFromName(w.opt("stream")), ModifiedMs: int64(sc.index+1) * 1000}
	if text, ok := w.opts["inline"]; ok {
		p.Inline, p.Size = []byte(text), uint64(len(text))
		return p
	}
	f := strings.Split(w.opts["data"], ":")
	p.DataId = dataIDFromName(sc.group, f[0])
	if w.has("foreign") {
		p.DataId[3]++
	}
	if len(f) == 1 {
		return p
	}
	size, _ := strconv.Atoi(f[1])
	p.Size = uint64(size)
	drives := "ABC"
	if len(f) > 2 {
		drives = f[2]
	}
	p.Placement = &metapb.Placement{Layout: &metapb.Layout{K: 2, M: 1, BlockLen: 64, Length: uint64(size)}}
	for _, d := range drives {
		p.Placement.Drives = append(p.Placement.Drives, idFromName(string(d)))
	}
	if len(p.StreamId) == 0 {
		p.StreamId = p.DataId
	}
	return p
}

func (sc *script) runLine(line string) string {
	name, w := parseScriptLine(line)
	if cmd := sc.parseCommand(name, w); cmd != nil {
		sc.index++
		cmd.NowMs = int64(sc.index) * 1000
		if cmd.Bucket == nil && sc.group > 0 {
			cmd.Bucket = idFromName(cmp.Or(w.opt("bucket"), "bucket"))
		}
		batch := releaseBatch
		if w.num("batch") > 0 {
			batch = int(w.num("batch"))
		}
		a := applier{s: sc.s, group: sc.group, index: sc.index, cmd: cmd, batch: batch, maxRecordBytes: maxPartBytes}
		if n := w.num("record"); n > 0 {
			a.maxRecordBytes = int(n)
		}
		sc.s.writes = 0
		res, err := a.apply()
		if err != nil {
			return fmt.Sprintf("%d: ERROR %v\n", sc.index, err)
		}
		if res.Kind != 0 && sc.s.writes > 0 && cmd.GetCloseBucket() == nil {
			return "REFUSED AFTER WRITING\n"
		}
		return fmt.Sprintf("%d: %s\n", sc.index, describeResult(res))
	}
	if name == "dump" {
		return sc.dump(w.arg(0))
	}
	q := sc.parseQuery(name, w)
	if q == nil {
		return "no such command: " + name + "\n"
	}
	if sc.group > 0 {
		q.Bucket = idFromName(cmp.Or(w.opt("bucket"), "bucket"))
	}
	a, err := Answer(sc.s, sc.group, q)
	if err != nil {
		return fmt.Sprintf("ERROR %v\n", err)
	}
	return describeAnswer(a)
}

func (sc *script) parseCommand(name string, w scriptArgs) *metapb.Command {
	cmd := &metapb.Command{Key: w.arg(0)}
	switch name {
	case "put":
		m := &metapb.Manifest{VersionId: idFromName(w.arg(1)), Etag: cmp.Or(w.opt("etag"), "e-"+w.arg(1)), ModifiedMs: w.num("modified")}
		if w.opts["inline"] != "" || w.opts["data"] != "" {
			m.Parts = []*metapb.Part{sc.parsePart(1, w)}
			m.Size = m.Parts[0].Size
		}
		if w.has("sealed") {
			m.Envelope = &metapb.Envelope{Version: 1}
		}
		m.Retention, m.LegalHold, m.Owner, m.Tags = w.retention(), w.has("hold"), w.opt("owner"), w.opt("tags")
		cmd.Op = &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{Manifest: m, Condition: w.condition(), Versioning: w.mode(), ShareFrom: idFromName(w.opt("share"))}}
	case "delete":
		d := &metapb.DeleteVersion{VersionId: idFromName(w.opt("version")), NullVersion: w.has("null"),
			MarkerId: idFromName(w.opt("marker")), Condition: w.condition(), Versioning: w.mode(), BypassGovernance: w.has("bypass"), Owner: w.opt("owner"), IfNoncurrent: w.has("if-noncurrent")}
		if _, ok := w.opts["if-tags"]; ok {
			d.IfTags = proto.String(w.opt("if-tags"))
		}
		cmd.Op = &metapb.Command_DeleteVersion{DeleteVersion: d}
	case "update":
		u := &metapb.UpdateVersion{VersionId: idFromName(w.opt("version")), NullVersion: w.has("null"), Retention: w.retention(), BypassGovernance: w.has("bypass")}
		if w.has("hold") || w.has("free") {
			u.LegalHold = proto.Bool(w.has("hold"))
		}
		if _, ok := w.opts["tags"]; ok {
			u.Tags = proto.String(w.opt("tags"))
		}
		if _, ok := w.opts["acl"]; ok {
			u.Acl = []byte(w.opt("acl"))
		}
		cmd.Op = &metapb.Command_UpdateVersion{UpdateVersion: u}
	case "create":
		cmd.Op = &metapb.Command_CreateUpload{CreateUpload: &metapb.CreateUpload{Upload: &metapb.Upload{UploadId: idFromName(w.arg(1)), VersionId: idFromName(w.opt("version")), InitiatedMs: 7}}}
	case "part":
		n, _ := strconv.Atoi(w.arg(2))
		cmd.Op = &metapb.Command_PutPart{PutPart: &metapb.PutPart{UploadId: idFromName(w.arg(1)), Part: sc.parsePart(uint32(n), w)}}
	case "complete":
		c := &metapb.CompleteUpload{UploadId: idFromName(w.arg(1)), VersionId: idFromName(w.opt("version")), Etag: "whole", Condition: w.condition(), Versioning: w.mode(),
			MinPartSize: uint64(w.num("min")), ExpectSize: w.num("expect")}
		for _, a := range w.args[2:] {
			f := strings.Split(a, ":")
			n, _ := strconv.Atoi(f[0])
			p := &metapb.CompletePart{Number: uint32(n), Etag: f[1]}
			if len(f) > 2 {
				p.StreamId = idFromName(f[2])
			}
			c.Parts = append(c.Parts, p)
		}
		cmd.Op = &metapb.Command_CompleteUpload{CompleteUpload: c}
	case "abort":
		cmd.Op = &metapb.Command_AbortUpload{AbortUpload: &metapb.AbortUpload{UploadId: idFromName(w.arg(1))}}
	case "close":
		cmd.Op = &metapb.Command_CloseBucket{CloseBucket: &metapb.CloseBucket{KeepUploads: w.has("keep"), Turn: uint64(w.num("turn"))}}
	case "open":
		cmd.Op = &metapb.Command_OpenBucket{OpenBucket: &metapb.OpenBucket{Turn: uint64(w.num("turn"))}}
	case "grant":
		cmd.Key = ""
		cmd.Op = &metapb.Command_GrantQuota{GrantQuota: &metapb.GrantQuota{QuotaRevision: uint64(w.num("revision")), Unlimited: w.has("unlimited"), Start: w.has("start"),
			AddBytes: uint64(w.num("add")), TakeBytes: uint64(w.num("take"))}}
	case "swap":
		s := &metapb.SwapDrives{DataId: dataIDFromName(sc.group, w.arg(0))}
		for _, a := range w.args[1:] { // index:from:to
			f := strings.Split(a, ":")
			n, _ := strconv.Atoi(f[0])
			s.Swaps = append(s.Swaps, &metapb.Swap{Index: uint32(n), From: idFromName(f[1]), To: idFromName(f[2])})
		}
		cmd.Op = &metapb.Command_SwapDrives{SwapDrives: s}
	case "ack":
		cmd.Op = &metapb.Command_AckGarbage{AckGarbage: &metapb.AckGarbage{DataIds: dataIDsFromNames(sc.group, w.args)}}
	case "ack-repair":
		c := &metapb.AckRepair{DataIds: dataIDsFromNames(sc.group, w.args)}
		for mark := range strings.FieldsFuncSeq(w.opt("marks"), func(sc rune) bool { return sc == ',' }) {
			n, _ := strconv.ParseUint(mark, 10, 64)
			c.Marks = append(c.Marks, n)
		}
		cmd.Op = &metapb.Command_AckRepair{AckRepair: c}
	case "queue":
		cmd.Op = &metapb.Command_QueueRepair{QueueRepair: &metapb.QueueRepair{DataIds: dataIDsFromNames(sc.group, w.args), Numbered: w.opt("as") == "numbered"}}
	case "make-bucket":
		cmd.Op = &metapb.Command_CreateBucket{CreateBucket: &metapb.CreateBucket{MaxBuckets: uint32(w.num("max")),
			Bucket: &metapb.Bucket{Name: w.arg(0), Id: idFromName(w.opt("id")), Owner: w.opt("owner"), ObjectLock: w.has("lock")}}}
	case "update-bucket":
		u := &metapb.UpdateBucket{Name: w.arg(0), Id: idFromName(w.opt("id")), IfRevision: uint64(w.num("if-revision")), Documents: map[string][]byte{}}
		for name, value := range w.opts {
			if doc, ok := strings.CutPrefix(name, "doc-"); ok {
				u.Documents[doc] = []byte(value)
			}
		}
		if mode, ok := w.opts["versioning"]; ok {
			u.Versioning = metapb.Versioning(metapb.Versioning_value[mode]).Enum()
		}
		if w.has("lock") {
			u.ObjectLock = proto.Bool(true)
		}
		cmd.Op = &metapb.Command_UpdateBucket{UpdateBucket: u}
	case "documents": // collection/name/value[/revision|absent|present] …
		p := &metapb.PutDocuments{}
		for _, a := range w.args {
			f := append(strings.Split(a, "/"), "", "", "")
			d := &metapb.DocumentChange{Collection: f[0], Name: f[1], Value: []byte(f[2]), IfAbsent: f[3] == "absent", IfPresent: f[3] == "present"}
			d.IfRevision, _ = strconv.ParseUint(f[3], 10, 64)
			p.Changes = append(p.Changes, d)
		}
		cmd = &metapb.Command{Op: &metapb.Command_PutDocuments{PutDocuments: p}}
	case "mark-bucket":
		cmd.Op = &metapb.Command_MarkBucket{MarkBucket: &metapb.MarkBucket{Name: w.arg(0), State: metapb.Bucket_State(metapb.Bucket_State_value[w.arg(1)]),
			Id: idFromName(w.opt("id")), Turn: uint64(w.num("turn"))}}
	case "delete-bucket":
		cmd.Op = &metapb.Command_DeleteBucket{DeleteBucket: &metapb.DeleteBucket{Name: w.arg(0), Id: idFromName(w.opt("id"))}}
	case "drive":
		p := &metapb.PutDrive{StateOnly: w.has("state-only"), IfAbsent: w.has("if-absent"), Drive: &metapb.Drive{Id: idFromName(w.arg(0)), Path: w.opt("path"), Node: idFromName(w.opt("node")),
			Zone: w.opt("zone"), CapacityBytes: uint64(w.num("capacity")), Removed: w.has("removed"), State: metapb.Drive_State(metapb.Drive_State_value[w.opt("state")])}}
		for _, s := range strings.FieldsFunc(w.opt("if"), func(sc rune) bool { return sc == ',' }) {
			p.IfState = append(p.IfState, metapb.Drive_State(metapb.Drive_State_value[s]))
		}
		cmd.Op = &metapb.Command_PutDrive{PutDrive: p}
	case "node":
		p := &metapb.PutNode{StateOnly: w.has("state-only"), IfAbsent: w.has("if-absent"), Forget: w.has("forget"), Node: &metapb.Node{Id: idFromName(w.arg(0)), Name: w.opt("name"), Zone: w.opt("zone"),
			PeerAddress: w.opt("peer"), S3Address: w.opt("s3"), Storage: w.has("storage"), Removed: w.has("removed"), State: metapb.Node_State(metapb.Node_State_value[w.opt("state")])}}
		for _, s := range strings.FieldsFunc(w.opt("if"), func(sc rune) bool { return sc == ',' }) {
			p.IfState = append(p.IfState, metapb.Node_State(metapb.Node_State_value[s]))
		}
		cmd.Op = &metapb.Command_PutNode{PutNode: p}
	case "settings":
		cmd.Op = &metapb.Command_PutSettings{PutSettings: &metapb.PutSettings{IfVersion: uint64(w.num("if-version")),
			Settings: &metapb.Settings{RebalancePaused: w.has("paused"), RebalanceBytesPerSecond: uint64(w.num("rate")), RepairAfterMs: w.num("after")}}}
	case "cluster":
		cmd.Op = &metapb.Command_InitCluster{InitCluster: &metapb.InitCluster{Cluster: &metapb.Cluster{Id: idFromName(w.arg(0)), Groups: uint32(w.num("groups"))}}}
	default:
		return sc.eventCommand(name, w)
	}
	cmd.Outgoing = w.outgoing(name)
	return cmd
}

func (sc *script) parseQuery(name string, w scriptArgs) *metapb.Query {
	q := &metapb.Query{Key: w.arg(0)}
	limit := uint32(w.num("limit"))
	switch name {
	case "get":
		q.Op = &metapb.Query_GetVersion{GetVersion: &metapb.GetVersion{VersionId: idFromName(w.opt("version")), NullVersion: w.has("null"), WithoutParts: w.has("brief"),
			PlaceFrom: uint64(w.num("from")), PlaceTo: uint64(w.num("to"))}}
	case "list":
		q.Op = &metapb.Query_ListObjects{ListObjects: &metapb.ListObjects{Prefix: w.opt("prefix"), Delimiter: w.opt("delimiter"), After: w.opt("after"), AfterPrefix: w.has("after-prefix"), Limit: limit}}
	case "usage":
		q.Op = &metapb.Query_GetUsage{GetUsage: &metapb.GetUsage{}}
	case "versions":
		n, _ := strconv.ParseUint(w.opts["sequence"], 10, 64)
		q.Op = &metapb.Query_ListVersions{ListVersions: &metapb.ListVersions{Prefix: w.opt("prefix"), Delimiter: w.opt("delimiter"), KeyAfter: w.opt("after"), SequenceAfter: n,
			AfterPrefix: w.has("after-prefix"), Limit: limit, Details: w.has("details")}}
	case "list-documents":
		q.Op = &metapb.Query_ListDocuments{ListDocuments: &metapb.ListDocuments{Collection: w.arg(0), After: w.opt("after"), Limit: limit, KnownRevision: uint64(w.num("known"))}}
	case "uploads":
		q.Op = &metapb.Query_ListUploads{ListUploads: &metapb.ListUploads{Prefix: w.opt("prefix"), Delimiter: w.opt("delimiter"), KeyAfter: w.opt("after"), UploadAfter: idFromName(w.opt("upload")), AfterPrefix: w.has("after-prefix"), Limit: limit}}
	case "upload":
		g := &metapb.GetUpload{UploadId: idFromName(w.arg(1)), WithParts: w.has("parts")}
		for _, a := range w.args[2:] {
			if n, err := strconv.Atoi(a); err == nil {
				g.PartNumbers = append(g.PartNumbers, uint32(n))
			}
		}
		q.Op = &metapb.Query_GetUpload{GetUpload: g}
	case "parts":
		q.Op = &metapb.Query_ListParts{ListParts: &metapb.ListParts{UploadId: idFromName(w.arg(1)), After: uint32(w.num("after")), Limit: limit}}
	case "data":
		q.Op = &metapb.Query_GetData{GetData: &metapb.GetData{DataIds: dataIDsFromNames(sc.group, w.args)}}
	case "scan":
		s := &metapb.ScanData{Limit: limit, OnDrive: idFromName(w.opt("drive")), AnyMissing: w.has("missing")}
		if w.opts["after"] != "" {
			s.After = dataIDFromName(sc.group, w.opts["after"])
		}
		q.Op = &metapb.Query_ScanData{ScanData: s}
	case "garbage":
		q.Op = &metapb.Query_ScanGarbage{ScanGarbage: &metapb.ScanGarbage{Limit: limit}}
	case "repair":
		q.Op = &metapb.Query_ScanRepair{ScanRepair: &metapb.ScanRepair{Limit: limit}}
	case "bucket":
		q.Op = &metapb.Query_GetBucket_{GetBucket_: &metapb.GetBucket{Name: w.arg(0)}}
	case "buckets":
		q.Op = &metapb.Query_ListBuckets{ListBuckets: &metapb.ListBuckets{Prefix: w.opt("prefix"), After: w.opt("after"), Limit: limit}}
	case "get-cluster":
		q.Op = &metapb.Query_GetCluster{GetCluster: &metapb.GetCluster{}}
	case "drives":
		q.Op = &metapb.Query_ListDrives{ListDrives: &metapb.ListDrives{}}
	case "nodes":
		q.Op = &metapb.Query_ListNodes{ListNodes: &metapb.ListNodes{}}
	case "get-settings":
		q.Op = &metapb.Query_GetSettings{GetSettings: &metapb.GetSettings{}}
	case "layout":
		q.Op = &metapb.Query_GetLayout{GetLayout: &metapb.GetLayout{KnownVersion: uint64(w.num("known"))}}
	default:
		return eventQuery(name, w)
	}
	return q
}
