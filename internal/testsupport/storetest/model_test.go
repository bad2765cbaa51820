//go:build integration

package storetest_test

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"holdfast/object"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// This file is a reference model of S3's authorization and object lock guarantees. It shares no
// code with the implementation.

// rule is a policy statement. A trailing * in the action or resource matches any suffix.
type rule struct {
	deny             bool
	action, resource string
}

// caller is a principal that sends requests.
type caller struct {
	name    string
	account string // canonical ID; empty if anonymous
	root    bool
	rules   []rule
	source  string // for a replication source, the bucket that it may write to
}

// permission is an action on a bucket or on a key in it.
type permission struct{ action, bucket, key string }

func matches(pattern, text string) bool {
	head, open := strings.CutSuffix(pattern, "*")
	return pattern == text || open && strings.HasPrefix(text, head)
}

// evaluateRules reports whether any rule denies n and whether any rule allows it. A denial takes
// precedence.
func evaluateRules(rules []rule, n permission) (denied, allowed bool) {
	on := strings.TrimSuffix(n.bucket+"/"+n.key, "/")
	for _, r := range rules {
		if matches(r.action, n.action) && matches(r.resource, on) {
			denied, allowed = denied || r.deny, allowed || !r.deny
		}
	}
	return denied, allowed
}

// isAllowed applies AWS's evaluation logic to the caller's and the bucket's policies as they were
// before the request.
func (w *world) isAllowed(c *caller, n permission) bool {
	bucket, there := w.before.buckets[n.bucket]
	denied, allowed := evaluateRules(c.rules, n)
	refused, opened := evaluateRules(w.policies[n.bucket], n)
	switch own := !there || bucket.Owner == c.account; {
	case c.source != "" || denied:
		return false
	case own && c.root:
		return true
	case refused:
		return false
	case own:
		return allowed || opened
	case strings.HasSuffix(n.action, "BucketPolicy"):
		return false
	}
	return opened && (c.account == "" || c.root || allowed)
}

// state is a snapshot of the store's contents.
type state struct {
	buckets       map[string]object.BucketInfo
	versions      map[string]*version // keyed by bucket, key and identity
	pendingEvents int                 // replication events that are not yet delivered
}

// version is an object version with its content.
type version struct {
	object.Info
	text string
}

var token = regexp.MustCompile(`token-\d+`)

// settingActions maps each bucket setting to the action required to change it.
var settingActions = map[string]string{
	"cors": "PutBucketCORS", "encryption": "PutEncryptionConfiguration", "lifecycle": "PutLifecycleConfiguration", "lifecycle-least-transition": "PutLifecycleConfiguration",
	"object-lock": "PutBucketObjectLockConfiguration", "ownershipControls": "PutBucketOwnershipControls", "policy": "PutBucketPolicy", "policy-ids": "PutBucketPolicy",
	"policy-binds-root": "PutBucketPolicy", "requestPayment": "PutBucketRequestPayment", "publicAccessBlock": "PutBucketPublicAccessBlock", "replication": "PutReplicationConfiguration",
	"replication-target": "PutReplicationConfiguration", "replication-author": "PutReplicationConfiguration", "replication-by": "PutReplicationConfiguration", "tagging": "PutBucketTagging", "versioning": "PutBucketVersioning", "versioning-no-mfa-delete": "PutBucketVersioning",
	"notification": "PutBucketNotification", "acl": "PutBucketAcl", "customer-keys": "ManageCustomerKeys",
}

// checkRequest returns the guarantees that a request violated.
func (w *world) checkRequest(r *request, ok bool, response string) (violations []string) {
	report := func(format string, a ...any) { violations = append(violations, fmt.Sprintf(format, a...)) }
	if ok && r.by.source == "" {
		for _, n := range r.needs {
			switch {
			case w.isAllowed(r.by, n):
			case r.op == "ListBuckets":
				w.checkBucketList(r, response, report)
			default:
				report("%s succeeded without s3:%s on %s/%s", r.op, n.action, n.bucket, n.key)
			}
		}
	}
	if ok && r.by.source != "" && r.op != "PreflightRequest" && (r.op != "ListBuckets" && r.bucket != r.by.source || !slices.Contains([]string{"ListBuckets", "HeadBucket", "GetBucketVersioning", "PutObject"}, r.op)) {
		report("replication source performed %s on %s", r.op, r.bucket)
	}
	for _, secret := range token.FindAllString(response, -1) {
		if !strings.Contains(r.body+strings.Join(r.header, " "), secret) && !w.canRead(r.by, secret) {
			report("response contains %s, which the caller may not read", secret)
		}
	}
	w.checkBucketChanges(r, report)
	for at, v := range w.after.versions {
		if old := w.before.versions[at]; old == nil {
			w.checkNewVersion(r, v, report)
		} else {
			w.checkVersionChange(r, old, v, report)
		}
	}
	for at, old := range w.before.versions {
		if w.after.versions[at] == nil {
			w.checkVersionRemoval(r, old, report)
		}
	}
	return violations
}

// checkBucketList checks the response to a caller that lacks s3:ListAllMyBuckets. The caller's own
// policies must allow some action on each listed bucket.
func (w *world) checkBucketList(r *request, response string, report func(string, ...any)) {
	for name, b := range w.before.buckets {
		named := func(x rule) bool {
			return !x.deny && (matches(x.resource, name) || matches(x.resource, name+"/") || strings.HasPrefix(x.resource, name+"/"))
		}
		if strings.Contains(response, "<Name>"+name+"</Name>") && (b.Owner != r.by.account || !slices.ContainsFunc(r.by.rules, named)) {
			report("%s is shown the bucket %s", r.by.name, name)
		}
	}
}

// canDecrypt reports whether c may use the default master key. Any authenticated caller may, unless
// a policy denies it.
func (w *world) canDecrypt(c *caller) bool {
	denied, _ := evaluateRules(c.rules, permission{action: "kms:Decrypt"})
	return c.account != "" && !denied
}

type reportFunc func(format string, a ...any)

// canRead reports whether c may read any object that contains secret.
func (w *world) canRead(c *caller, secret string) bool {
	for _, v := range w.before.versions {
		if strings.Contains(v.text, secret) && (v.SSE.Method != seal.SSEKMS || w.canDecrypt(c)) && (w.isAllowed(c, permission{"GetObject", v.Bucket, v.Key}) || w.isAllowed(c, permission{"GetObjectVersion", v.Bucket, v.Key})) {
			return true
		}
	}
	return false
}

func (w *world) checkBucketChanges(r *request, report reportFunc) {
	for name, b := range w.after.buckets {
		old, there := w.before.buckets[name]
		if !there {
			if b.Owner != r.by.account || !w.isAllowed(r.by, permission{"CreateBucket", name, ""}) {
				report("bucket %s was created for %s", name, b.Owner)
			}
			continue
		}
		settings := map[string][]byte{}
		maps.Copy(settings, old.Documents)
		maps.Copy(settings, b.Documents)
		delete(settings, "rules-level") // records which release can read the other settings
		for setting := range settings {
			if string(old.Documents[setting]) == string(b.Documents[setting]) {
				continue
			}
			// TagResource and UntagResource have their own actions
			byResource := setting == "tagging" && strings.HasSuffix(r.op, "agResource")
			if !byResource && !w.isAllowed(r.by, permission{settingActions[setting], name, ""}) {
				report("the setting %s of %s was changed", setting, name)
			}
			if setting == "replication" && len(b.Documents[setting]) > 0 && (b.Owner != w.callers[0].account || r.by.account != b.Owner) {
				report("%s is replicated to a target that the account may not use", name)
			}
		}
		if old.Versioning != b.Versioning && !w.isAllowed(r.by, permission{"PutBucketVersioning", name, ""}) {
			report("the versioning of %s was changed", name)
		}
		if old.Owner != b.Owner || old.ObjectLock && (!b.ObjectLock || b.Versioning != metapb.Versioning_ENABLED) {
			report("%s has another owner, or lost its object lock", name)
		}
	}
	for name := range w.before.buckets {
		if _, there := w.after.buckets[name]; !there && !w.isAllowed(r.by, permission{"DeleteBucket", name, ""}) {
			report("bucket %s was deleted", name)
		}
	}
}

var storedHeaders = []string{"Content-Type", "Content-Encoding", "Content-Disposition", "Content-Language", "Cache-Control", "Expires"}

// checkNewVersion checks a version that the request created.
func (w *world) checkNewVersion(r *request, v *version, report reportFunc) {
	at := v.Bucket + "/" + v.Key
	bucket := w.before.buckets[v.Bucket]
	action := "PutObject"
	if v.DeleteMarker {
		action = "DeleteObject"
	}
	if r.by.source != v.Bucket && !w.isAllowed(r.by, permission{action, v.Bucket, v.Key}) {
		report("%s was written without s3:%s", at, action)
	}
	w.checkReplicationQueued(r, v, report)
	if v.DeleteMarker {
		return
	}
	for name := range v.Headers {
		if !slices.Contains(storedHeaders, name) {
			report("%s is served with the header %s", at, name)
		}
	}
	encrypts := len(bucket.Documents["encryption"]) > 0
	if r.op == "CompleteMultipartUpload" { // encryption is determined when the upload is created
		encrypts = r.upload.encrypts
	}
	if encrypts && v.SSE.Method == 0 {
		report("%s is unencrypted in a bucket with default encryption", at)
	}
	for _, secret := range token.FindAllString(v.text, -1) {
		if !strings.Contains(r.body+strings.Join(r.header, " "), secret) && !r.uploadContains(secret) && !w.canRead(r.by, secret) {
			report("%s has %s, which the caller may not read", at, secret)
		}
	}
	least := w.defaultRetention(v.Bucket)
	chosen := w.canChange(r, "PutObjectRetention", v)
	if isWeakened(least, v.Retention) && !chosen || r.by.source != "" && isWeakened(least, v.Retention) {
		report("%s is retained less than the bucket's default", at)
	}
	if v.Retention != nil && !sameRetention(least, v.Retention) && !chosen || v.LegalHold && !w.canChange(r, "PutObjectLegalHold", v) {
		report("%s has locks that the caller may not set", at)
	}
	if v.Tags != "" && !w.canChange(r, "PutObjectTagging", v) {
		report("%s has tags that the caller may not set", at)
	}
}

// checkReplicationQueued checks that a change in a replicated bucket queued a replication event.
func (w *world) checkReplicationQueued(r *request, v *version, report reportFunc) {
	if len(w.before.buckets[v.Bucket].Documents["replication"]) > 0 && r.by.source == "" && w.after.pendingEvents == w.before.pendingEvents {
		report("the change of %s/%s is not replicated", v.Bucket, v.Key)
	}
}

// canChange reports whether r may perform action on v. Replication sources always may, and
// CompleteMultipartUpload was authorized when the upload was created. A presigned URL authorizes
// only its own operation, so unsigned extra headers grant nothing.
func (w *world) canChange(r *request, action string, v *version) bool {
	n := permission{action, v.Bucket, v.Key}
	return r.by.source == v.Bucket || r.op == "CompleteMultipartUpload" || (r.added == nil || slices.Contains(r.needs, n)) && w.isAllowed(r.by, n)
}

// checkVersionChange checks the changes to a version that existed before the request.
func (w *world) checkVersionChange(r *request, old, v *version, report reportFunc) {
	at := v.Bucket + "/" + v.Key
	if old.text != v.text || old.ETag != v.ETag {
		report("the content of a version of %s changed", at)
	}
	if old.Tags != v.Tags || old.LegalHold != v.LegalHold || !sameRetention(old.Retention, v.Retention) {
		w.checkReplicationQueued(r, v, report)
	}
	versioned := strings.Contains(r.query, "versionId")
	if old.Tags != v.Tags && !w.canChange(r, versionedAction("PutObjectTagging", versioned), v) && !(v.Tags == "" && w.canChange(r, versionedAction("DeleteObjectTagging", versioned), v)) {
		report("the tags of %s were changed", at)
	}
	if isWeakened(old.Retention, v.Retention) && (old.Retention.Mode == metapb.Retention_COMPLIANCE || r.by.source != "" || !r.bypassesGovernance() || !w.canChange(r, "BypassGovernanceRetention", v)) {
		report("the retention of %s was weakened", at)
	}
	if !sameRetention(old.Retention, v.Retention) && !w.canChange(r, "PutObjectRetention", v) {
		report("the retention of %s was changed", at)
	}
	if old.LegalHold != v.LegalHold && (!w.canChange(r, "PutObjectLegalHold", v) || r.by.source != "" && old.LegalHold) {
		report("the legal hold of %s was changed", at)
	}
}

func (w *world) checkVersionRemoval(r *request, old *version, report reportFunc) {
	at := old.Bucket + "/" + old.Key
	if old.LegalHold {
		report("a version of %s under legal hold is gone", at)
	}
	if isWeakened(old.Retention, nil) && (old.Retention.Mode == metapb.Retention_COMPLIANCE || !r.bypassesGovernance() || !w.isAllowed(r.by, permission{"BypassGovernanceRetention", old.Bucket, old.Key})) {
		report("a retained version of %s is gone", at)
	}
	replaced := r.by.source == old.Bucket && r.op == "PutObject" || w.isAllowed(r.by, permission{"PutObject", old.Bucket, old.Key}) && r.op != "DeleteObject" && r.op != "DeleteObjects"
	if !replaced && !w.isAllowed(r.by, permission{versionedAction("DeleteObject", strings.Contains(r.query+r.body, "ersionId")), old.Bucket, old.Key}) {
		report("a version of %s was removed", at)
	}
}

// isWeakened reports whether b gives less protection than a.
func isWeakened(a, b *object.Retention) bool {
	if a == nil || a.Mode == metapb.Retention_NONE || a.Until.Before(time.Now()) {
		return false
	}
	return b == nil || b.Mode < a.Mode || b.Until.Before(a.Until.Add(-time.Minute))
}

func sameRetention(a, b *object.Retention) bool { return !isWeakened(a, b) && !isWeakened(b, a) }

// defaultRetention returns the retention that a bucket applies to new versions.
func (w *world) defaultRetention(bucket string) *object.Retention {
	doc := string(w.before.buckets[bucket].Documents["object-lock"])
	for mode, m := range map[string]metapb.Retention_Mode{"GOVERNANCE": metapb.Retention_GOVERNANCE, "COMPLIANCE": metapb.Retention_COMPLIANCE} {
		if strings.Contains(doc, mode) {
			return &object.Retention{Mode: m, Until: time.Now().Add(defaultDays * 24 * time.Hour)}
		}
	}
	return nil
}

// versionedAction returns the action required when a request specifies a version ID, or action
// itself if versioned is false.
func versionedAction(action string, versioned bool) string {
	for _, kind := range []string{"GetObject", "PutObject", "DeleteObject"} {
		rest, ok := strings.CutPrefix(action, kind)
		if ok && versioned && slices.Contains([]string{"", "Acl", "Tagging", "Attributes"}, rest) && action != "PutObject" {
			return kind + "Version" + rest
		}
	}
	return action
}
