package s3

import (
	"net/http"
	"strings"
	"time"

	"holdfast/api/audited"
	"holdfast/identity/access"
	"holdfast/internal/audit"
	"holdfast/internal/kind"
	"holdfast/object"
)

// checkAuditAvailable rejects mutating requests while a required audit log cannot be written.
func (c *call) auditable() error {
	if c.s.cfg.Audit.Refuses() && c.changing() {
		return kind.New(kind.Unavailable, "Changes are rejected because the audit log cannot be written. Ask the operator to free disk space for it.")
	}
	return nil
}

// isMutating reports whether the operation modifies state, based on the prefix of its AWS name.
func (c *call) changing() bool {
	for _, reads := range []string{"Get", "Head", "List", "Select", "Preflight", "Unknown"} {
		if strings.HasPrefix(c.route.op, reads) {
			return false
		}
	}
	return true
}

// writeAuditEntry writes a finished request to the audit log. An error means that the entry is not
// as durable as the configuration requires, so the client must not receive a success response.
func (s *Server) audit(c *call, e *audit.Entry) error {
	l, objects := s.cfg.Audit, c.doomed
	e.NoEffect = e.Changes && !c.authorized && c.w.status >= statusGone
	for {
		n, size := 0, 0
		for n < len(objects) && size < maxNames {
			size += len(objects[n].Key) + len(objects[n].VersionID)
			n++
		}
		one := *e
		one.API = new(audit.API)
		*one.API = *e.API
		for i := range objects[:n] {
			one.API.Objects = append(one.API.Objects, objects[i].entry())
		}
		if objects = objects[n:]; len(objects) == 0 {
			if !e.Changes || c.w.status >= http.StatusBadRequest {
				l.Read(&one)
				return nil
			}
			return l.Changed(&one)
		}
		l.Read(&one) // persisted together with the final entry
	}
}

// responseHeader returns the first value of a response header. The name is not canonicalized.
func sent(h http.Header, name string) string { return first(h[name]) }

// maxAuditNameBytes limits the total size of the keys and version IDs in one audit entry. Further
// objects go into additional entries. Audit targets accept messages of 1 MB, and JSON escaping can
// expand a string by a factor of six.
const maxNames = 64 << 10

func (c *call) entry() *audit.Entry {
	took, h := time.Since(c.began), c.w.Header()
	api := &audit.API{
		Name: c.route.op, Bucket: kind.Clip(c.bucket, object.MaxKeyLen), Object: kind.Clip(c.key, object.MaxKeyLen), VersionID: sent(h, "x-amz-version-id"), DeleteMarker: sent(h, "x-amz-delete-marker") == "true",
		Status: http.StatusText(c.w.status), StatusCode: c.w.status, Received: c.wire.Got.Load(), Sent: c.w.out, Took: audit.Took(took), TookNS: audit.NS(took),
	}
	api.Removed = c.route.op == "DeleteObject" && c.query.has("versionId") && c.w.status == http.StatusNoContent
	if api.VersionID == "" {
		api.VersionID = kind.Clip(c.query.get("versionId"), maxVersionID)
	}
	if c.copies() && c.who != nil { // otherwise the server never acted on the header
		if src, err := parseCopySource(c.header(headerCopySource)); err == nil {
			api.Source = &audit.Source{Bucket: src.Bucket, Object: src.Key, VersionID: src.VersionID}
		}
	}
	e := &audit.Entry{
		Trigger: audit.Incoming, Changes: c.changing(), API: api, RemoteHost: c.s.sourceIP(c.r), RequestID: c.id, UserAgent: audited.Agent(c.r),
	}
	if c.err != nil {
		e.Error = answer(c.err).code
	}
	switch {
	case c.cluster != nil:
		e.AccessKey, e.User = c.identity.AccessKey, "replication-source/"+c.cluster.Name
	case c.identity.AccessKey != "":
		audited.SetCaller(e, c.identity.AccessKey, access.From(c.identity))
	case c.s.cfg.Audit.On():
		audited.SetClaim(e, c.r, c.s.cfg.Credentials)
	}
	return e
}

func (d *doomed) entry() audit.Object {
	o := audit.Object{Name: kind.Clip(d.Key, object.MaxKeyLen), VersionID: kind.Clip(d.VersionID, maxVersionID)}
	if d.result.DeleteMarker {
		o.VersionID, o.DeleteMarker = d.result.VersionID, true
	}
	if o.Removed = d.VersionID != "" && d.err == nil; d.err != nil {
		o.Error = answer(d.err).code
	}
	return o
}
