package replica

import (
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"holdfast/proto/metapb"
)

// maxLastChangeScan is the maximum number of entries that lastChangeTime scans.
const maxLastChangeScan = 64

// isChange reports whether cmd counts toward the time of a replica's last change. In an object group,
// the commands of repair and other maintenance do not count.
func isChange(group uint32, cmd *metapb.Command) bool {
	return cmd.NowMs > 0 && (group == 0 || cmd.Key != "")
}

// lastChangeTime returns the timestamp of the last change in r's log, or lastAppliedTime if none of
// the most recent entries is a change.
func (r *replica) lastChangeTime() time.Time {
	last := r.st.Last()
	for index := last; index > r.st.Base.Index && last-index < maxLastChangeScan; index-- {
		entries, err := r.st.Entries(index, index+1, maxMessageBytes)
		if err != nil {
			break
		}
		var cmd metapb.Command
		if e := entries[0]; e.GetType() == pb.EntryNormal && proto.Unmarshal(e.GetData(), &cmd) == nil && isChange(r.group, &cmd) {
			return time.UnixMilli(cmd.NowMs).UTC()
		}
	}
	return r.lastAppliedTime()
}

// lastAppliedTime returns the timestamp of the last change that r has applied, or the zero time if it
// is unknown.
func (r *replica) lastAppliedTime() time.Time {
	if ms := r.lastChange.Load(); ms > 0 {
		return time.UnixMilli(ms).UTC()
	}
	return time.Time{}
}
