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
	deny       bool
	action, on string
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
type need struct{ action, bucket, key string }

func matches(pattern, text string) bool {
	head, open := strings.CutSuffix(pattern, "*")
	return pattern == text || open && strings.HasPrefix(text, head)
}

// evaluateRules reports whether any rule denies n and whether any rule allows it. A denial takes
// precedence.
func verdict(rules []rule, n need) (denied, allowed bool) {
	on := strings.TrimSuffix(n.bucket+"/"+n.key, "/")
	for _, r := range rules {
		if matches(r.action, n.action) && matches(r.on, on) {
			denied, allowed = denied || r.deny, allowed || !r.deny
		}
	}
	return denied, allowed
}

// isAllowed applies AWS's evaluation logic to the caller's and the bucket's policies as they were
// before the request.
func (w *world) may(c *caller, n need) bool {
	bucket, there := w.before.buckets[n.bucket]
	denied, allowed := verdict(c.rules, n)
	refused, opened := verdict(w.policies[n.bucket], n)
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
	buckets  map[string]object.BucketInfo
	versions map[string]*version // keyed by bucket, key and identity
	waiting  int                 // replication events that are not yet delivered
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
	"notification": "PutBucketNotification", "acl": "PutBucketAcl",
}

// checkRequest returns the guarantees that a request violated.
func (w *world) judge(r *request, ok bool, answer string) (broken []string) {
	complain := func(format string, a ...any) { broken = append(broken, fmt.Sprintf(format, a...)) }
	if ok && r.by.source == "" {
		for _, n := range r.needs {
			switch {
			case w.may(r.by, n):
			case r.op == "ListBuckets":
				w.judgeList(r, answer, complain)
			default:
				complain("%s succeeded without s3:%s on %s/%s", r.op, n.action, n.bucket, n.key)
			}
		}
	}
	if ok && r.by.source != "" && r.op != "PreflightRequest" && (r.op != "ListBuckets" && r.bucket != r.by.source || !slices.Contains([]string{"ListBuckets", "HeadBucket", "GetBucketVersioning", "PutObject"}, r.op)) {
		complain("replication source performed %s on %s", r.op, r.bucket)
	}
	for _, secret := range token.FindAllString(answer, -1) {
		if !strings.Contains(r.body+strings.Join(r.header, " "), secret) && !w.mayRead(r.by, secret) {
			complain("response contains %s, which the caller may not read", secret)
		}
	}
	w.judgeBuckets(r, complain)
	for at, v := range w.after.versions {
		if old := w.before.versions[at]; old == nil {
			w.judgeNew(r, v, complain)
		} else {
			w.judgeChange(r, old, v, complain)
		}
	}
	for at, old := range w.before.versions {
		if w.after.versions[at] == nil {
			w.judgeRemoval(r, old, complain)
		}
	}
	return broken
}

// checkBucketList checks the response to a caller that lacks s3:ListAllMyBuckets. The caller's own
// policies must allow some action on each listed bucket.
func (w *world) judgeList(r *request, answer string, complain func(string, ...any)) {
	for name, b := range w.before.buckets {
		named := func(x rule) bool {
			return !x.deny && (matches(x.on, name) || matches(x.on, name+"/") || strings.HasPrefix(x.on, name+"/"))
		}
		if strings.Contains(answer, "<Name>"+name+"</Name>") && (b.Owner != r.by.account || !slices.ContainsFunc(r.by.rules, named)) {
			complain("%s is shown the bucket %s", r.by.name, name)
		}
	}
}

// canDecrypt reports whether c may use the default master key. Any authenticated caller may, unless
// a policy denies it.
func (w *world) mayDecrypt(c *caller) bool {
	denied, _ := verdict(c.rules, need{action: "kms:Decrypt"})
	return c.account != "" && !denied
}

type complaint func(format string, a ...any)

// canRead reports whether c may read any object that contains secret.
func (w *world) mayRead(c *caller, secret string) bool {
	for _, v := range w.before.versions {
		if strings.Contains(v.text, secret) && (v.SSE.Method != seal.SSEKMS || w.mayDecrypt(c)) && (w.may(c, need{"GetObject", v.Bucket, v.Key}) || w.may(c, need{"GetObjectVersion", v.Bucket, v.Key})) {
			return true
		}
	}
	return false
}

func (w *world) judgeBuckets(r *request, complain complaint) {
	for name, b := range w.after.buckets {
		old, there := w.before.buckets[name]
		if !there {
			if b.Owner != r.by.account || !w.may(r.by, need{"CreateBucket", name, ""}) {
				complain("bucket %s was created for %s", name, b.Owner)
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
			if !byResource && !w.may(r.by, need{settingActions[setting], name, ""}) {
				complain("the setting %s of %s was changed", setting, name)
			}
			if setting == "replication" && len(b.Documents[setting]) > 0 && (b.Owner != w.callers[0].account || r.by.account != b.Owner) {
				complain("%s is replicated to a target that the account may not use", name)
			}
		}
		if old.Versioning != b.Versioning && !w.may(r.by, need{"PutBucketVersioning", name, ""}) {
			complain("the versioning of %s was changed", name)
		}
		if old.Owner != b.Owner || old.ObjectLock && (!b.ObjectLock || b.Versioning != metapb.Versioning_ENABLED) {
			complain("%s has another owner, or lost its object lock", name)
		}
	}
	for name := range w.before.buckets {
		if _, there := w.after.buckets[name]; !there && !w.may(r.by, need{"DeleteBucket", name, ""}) {
			complain("bucket %s was deleted", name)
		}
	}
}

var storedHeaders = []string{"Content-Type", "Content-Encoding", "Content-Disposition", "Content-Language", "Cache-Control", "Expires"}

// checkNewVersion checks a version that the request created.
func (w *world) judgeNew(r *request, v *version, complain complaint) {
	at := v.Bucket + "/" + v.Key
	bucket := w.before.buckets[v.Bucket]
	action := "PutObject"
	if v.DeleteMarker {
		action = "DeleteObject"
	}
	if r.by.source != v.Bucket && !w.may(r.by, need{action, v.Bucket, v.Key}) {
		complain("%s was written without s3:%s", at, action)
	}
	w.judgeReplicated(r, v, complain)
	if v.DeleteMarker {
		return
	}
	for name := range v.Headers {
		if !slices.Contains(storedHeaders, name) {
			complain("%s is served with the header %s", at, name)
		}
	}
	encrypts := len(bucket.Documents["encryption"]) > 0
	if r.op == "CompleteMultipartUpload" { // encryption is determined when the upload is created
		encrypts = r.upload.encrypts
	}
	if encrypts && v.SSE.Method == 0 {
		complain("%s is unencrypted in a bucket with default encryption", at)
	}
	for _, secret := range token.FindAllString(v.text, -1) {
		if !strings.Contains(r.body+strings.Join(r.header, " "), secret) && !r.mayHave(secret) && !w.mayRead(r.by, secret) {
			complain("%s has %s, which the caller may not read", at, secret)
		}
	}
	least := w.defaultRetention(v.Bucket)
	chosen := w.mayChange(r, "PutObjectRetention", v)
	if weaker(least, v.Retention) && !chosen || r.by.source != "" && weaker(least, v.Retention) {
		complain("%s is retained less than the bucket's default", at)
	}
	if v.Retention != nil && !alike(least, v.Retention) && !chosen || v.LegalHold && !w.mayChange(r, "PutObjectLegalHold", v) {
		complain("%s has locks that the caller may not set", at)
	}
	if v.Tags != "" && !w.mayChange(r, "PutObjectTagging", v) {
		complain("%s has tags that the caller may not set", at)
	}
}

// checkReplicationQueued checks that a change in a replicated bucket queued a replication event.
func (w *world) judgeReplicated(r *request, v *version, complain complaint) {
	if len(w.before.buckets[v.Bucket].Documents["replication"]) > 0 && r.by.source == "" && w.after.waiting == w.before.waiting {
		complain("the change of %s/%s is not replicated", v.Bucket, v.Key)
	}
}

// canChange reports whether r may perform action on v. Replication sources always may, and
// CompleteMultipartUpload was authorized when the upload was created. A presigned URL authorizes
// only its own operation, so unsigned extra headers grant nothing.
func (w *world) mayChange(r *request, action string, v *version) bool {
	n := need{action, v.Bucket, v.Key}
	return r.by.source == v.Bucket || r.op == "CompleteMultipartUpload" || (r.added == nil || slices.Contains(r.needs, n)) && w.may(r.by, n)
}

// checkVersionChange checks the changes to a version that existed before the request.
func (w *world) judgeChange(r *request, old, v *version, complain complaint) {
	at := v.Bucket + "/" + v.Key
	if old.text != v.text || old.ETag != v.ETag {
		complain("the content of a version of %s changed", at)
	}
	if old.Tags != v.Tags || old.LegalHold != v.LegalHold || !alike(old.Retention, v.Retention) {
		w.judgeReplicated(r, v, complain)
	}
	versioned := strings.Contains(r.query, "versionId")
	if old.Tags != v.Tags && !w.mayChange(r, variant("PutObjectTagging", versioned), v) && !(v.Tags == "" && w.mayChange(r, variant("DeleteObjectTagging", versioned), v)) {
		complain("the tags of %s were changed", at)
	}
	if weaker(old.Retention, v.Retention) && (old.Retention.Mode == metapb.Retention_COMPLIANCE || r.by.source != "" || !r.bypasses() || !w.mayChange(r, "BypassGovernanceRetention", v)) {
		complain("the retention of %s was weakened", at)
	}
	if !alike(old.Retention, v.Retention) && !w.mayChange(r, "PutObjectRetention", v) {
		complain("the retention of %s was changed", at)
	}
	if old.LegalHold != v.LegalHold && (!w.mayChange(r, "PutObjectLegalHold", v) || r.by.source != "" && old.LegalHold) {
		complain("the legal hold of %s was changed", at)
	}
}

func (w *world) judgeRemoval(r *request, old *version, complain complaint) {
	at := old.Bucket + "/" + old.Key
	if old.LegalHold {
		complain("a version of %s under legal hold is gone", at)
	}
	if weaker(old.Retention, nil) && (old.Retention.Mode == metapb.Retention_COMPLIANCE || !r.bypasses() || !w.may(r.by, need{"BypassGovernanceRetention", old.Bucket, old.Key})) {
		complain("a retained version of %s is gone", at)
	}
	replaced := r.by.source == old.Bucket && r.op == "PutObject" || w.may(r.by, need{"PutObject", old.Bucket, old.Key}) && r.op != "DeleteObject" && r.op != "DeleteObjects"
	if !replaced && !w.may(r.by, need{variant("DeleteObject", strings.Contains(r.query+r.body, "ersionId")), old.Bucket, old.Key}) {
		complain("a version of %s was removed", at)
	}
}

// isWeakened reports whether b gives less protection than a.
func weaker(a, b *object.Retention) bool {
	if a == nil || a.Mode == metapb.Retention_NONE || a.Until.Before(time.Now()) {
		return false
	}
	return b == nil || b.Mode < a.Mode || b.Until.Before(a.Until.Add(-time.Minute))
}

func alike(a, b *object.Retention) bool { return !weaker(a, b) && !weaker(b, a) }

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
func variant(action string, versioned bool) string {
	for _, kind := range []string{"GetObject", "PutObject", "DeleteObject"} {
		rest, ok := strings.CutPrefix(action, kind)
		if ok && versioned && slices.Contains([]string{"", "Acl", "Tagging", "Attributes"}, rest) && action != "PutObject" {
			return kind + "Version" + rest
		}
	}
	return action
}
