package s3

import (
	"net/http"
	"time"

	"holdfast/api/auditing"
	"holdfast/api/s3/authz"
	"holdfast/api/s3/params"
	"holdfast/api/s3/s3err"
	"holdfast/bucket/customerkey"
	"holdfast/identity/access"
	"holdfast/internal/audit"
	"holdfast/internal/kind"
	"holdfast/object"
)

// checkAuditAvailable rejects mutating requests while a required audit log cannot be written.
func (c *call) checkAuditAvailable() error {
	if c.s.cfg.Audit.RejectsChanges() && c.route.isMutating() {
		return kind.New(kind.Unavailable, "Write requests are rejected because the audit log cannot be written. Contact the administrator to free disk space for the audit log.")
	}
	return nil
}

// writeAuditEntry writes a finished request to the audit log. It returns an error if the entry
// could not be stored as durably as the configuration requires. In that case the client must not
// receive a success response.
func (s *Server) writeAuditEntry(c *call, e *audit.Entry) error {
	l, objects := s.cfg.Audit, c.deletes
	e.NoEffect = e.Changes && !c.authorized && c.w.status >= s3err.StatusClientClosed
	for {
		n, size := 0, 0
		for n < len(objects) && size < maxAuditNameBytes {
			size += len(objects[n].Key) + len(objects[n].VersionID)
			n++
		}
		one := *e
		one.API = new(audit.API)
		*one.API = *e.API
		for i := range objects[:n] {
			one.API.Objects = append(one.API.Objects, objects[i].auditObject())
		}
		if objects = objects[n:]; len(objects) == 0 {
			if !e.Changes || c.w.status >= http.StatusBadRequest {
				l.RecordRead(&one)
				return nil
			}
			return l.RecordChange(&one)
		}
		l.RecordRead(&one) // persisted together with the final entry
	}
}

// responseHeader returns the first value of a response header. The name is not canonicalized.
func responseHeader(h http.Header, name string) string { return params.First(h[name]) }

// maxAuditNameBytes limits the total size of the keys and version IDs in one audit entry. Objects
// beyond the limit go into additional entries. The limit keeps an entry below the 1 MB that audit
// targets accept, even if JSON escaping expands the strings by a factor of six.
const maxAuditNameBytes = 64 << 10

func (c *call) auditEntry() *audit.Entry {
	took, h := time.Since(c.start), c.w.Header()
	api := &audit.API{
		Name: c.route.op, Bucket: kind.TruncateMessage(c.bucket, object.MaxKeyLen), Object: kind.TruncateMessage(c.key, object.MaxKeyLen),
		VersionID: responseHeader(h, "x-amz-version-id"), DeleteMarker: responseHeader(h, "x-amz-delete-marker") == "true",
		Status: http.StatusText(c.w.status), StatusCode: c.w.status, Received: c.body.BytesRead.Load(), Sent: c.w.out,
		Took: audit.Duration(took), TookNS: audit.Nanoseconds(took),
	}
	api.Removed = c.route.op == "DeleteObject" && c.query.Has("versionId") && c.w.status == http.StatusNoContent
	if api.VersionID == "" {
		api.VersionID = kind.TruncateMessage(c.query.Get("versionId"), params.MaxVersionID)
	}
	c.addKeyChangeToAudit(api)
	if c.route.isCopy() && c.principal != nil { // the header is ignored until the caller is authenticated
		if src, err := params.ParseCopySource(c.header(params.HeaderCopySource)); err == nil {
			api.Source = &audit.Source{Bucket: src.Bucket, Object: src.Key, VersionID: src.VersionID}
		}
	}
	e := &audit.Entry{
		Trigger: audit.Incoming, Changes: c.route.isMutating(), API: api, RemoteHost: c.s.sourceIP(c.r), RequestID: c.id, UserAgent: auditing.UserAgent(c.r),
	}
	if c.err != nil {
		e.Error, e.MissingAction = s3err.Of(c.err).Code, authz.MissingAction(c.err)
	}
	for i := 0; i < len(c.deletes) && e.MissingAction == ""; i++ {
		e.MissingAction = authz.MissingAction(c.deletes[i].err)
	}
	switch {
	case c.sourceCluster != nil:
		e.AccessKey, e.User = c.identity.AccessKey, "replication-source/"+c.sourceCluster.Name
	case c.identity.AccessKey != "":
		auditing.SetCaller(e, c.identity.AccessKey, access.From(c.identity))
	case c.s.cfg.Audit.Enabled():
		auditing.SetClaimedKey(e, c.r, c.s.cfg.Credentials)
	}
	return e
}

func (d *deleteEntry) auditObject() audit.Object {
	o := audit.Object{Name: kind.TruncateMessage(d.Key, object.MaxKeyLen), VersionID: kind.TruncateMessage(d.VersionID, params.MaxVersionID)}
	if d.result.DeleteMarker {
		o.VersionID, o.DeleteMarker = d.result.VersionID, true
	}
	if o.Removed = d.VersionID != "" && d.err == nil; d.err != nil {
		o.Error = s3err.Of(d.err).Code
	}
	return o
}

// addKeyChangeToAudit adds the details of a requested key registry change, if any, to the audit
// entry. A rejected name is omitted unless it is registered, because it may be a key.
func (c *call) addKeyChangeToAudit(api *audit.API) {
	switch c.route.op {
	case "RegisterCustomerKey", "RetireCustomerKey", "ReactivateCustomerKey", "RemoveCustomerKey":
		if name := c.query.Get(c.route.query); api.StatusCode == http.StatusOK || c.isRegisteredKeyName(name) {
			api.KeyName = name
		}
	case "EnforceCustomerKeys":
		enforce := c.query.Get(c.route.query) == "true"
		api.Enforce = &enforce
	}
}

func (c *call) isRegisteredKeyName(name string) bool {
	if c.principal == nil { // an unauthenticated request must not cause a lookup
		return false
	}
	b, err := c.bucketInfo()
	if err != nil {
		return false
	}
	r, err := customerkey.Decode(b.Documents[object.DocumentCustomerKeys])
	return err == nil && r.Find(name) != nil
}
