package s3

import (
	"slices"

	"holdfast/bucket/acl"
	"holdfast/bucket/lock"
	"holdfast/identity/policy"
)

// scope identifies the type of resource that a requirement applies to.
type scope uint8

const (
	ofAccount scope = iota // the caller's own account
	ofBucket
	ofObject // an existing object; its owner and ACL are considered
	ofWrite  // a key in a bucket; only the bucket's owner and ACL are considered
	ofSource // the source object of a copy
)

// requirement describes a permission that an operation requires.
type need struct {
	action  string
	version string // replaces action if the request has a version ID; optional
	of      scope
	grant   acl.Permission   // ACL permission that grants the action, if any
	with    []string         // if set, applies only to requests with one of these headers
	when    func(*call) bool // if set, applies only when it returns true
	own     bool             // restricted to the owner's account, regardless of the bucket policy
	entry   *doomed          // the DeleteObjects entry being authorized, or nil
	at      *lookedAt        // if set, receives the object whose owner authorized a delete
}

// anonymousDenials maps the operations that always require authentication to the AWS error message
// for anonymous callers. No policy or ACL can override this.
var signedOnly = map[string]string{
	opCreateBucket:                  msgSignIn,
	"PutBucketAcl":                  msgSignIn,
	"PutObjectAcl":                  msgSignIn,
	"CreateMultipartUpload":         "Anonymous users cannot initiate multipart uploads.  Please authenticate.",
	"CopyObject":                    msgSignInToCopy,
	"UploadPartCopy":                msgSignInToCopy,
	"GetBucketOwnershipControls":    "s3:GetBucketOwnershipControls does not support Anonymous requests!",
	"PutBucketOwnershipControls":    msgSignInForOwnership,
	"DeleteBucketOwnershipControls": msgSignInForOwnership,
}

const (
	msgSignIn             = "Anonymous users cannot invoke this API.  Please authenticate."
	msgSignInToCopy       = "Anonymous users cannot copy objects.  Please authenticate."
	msgSignInForOwnership = "s3:PutBucketOwnershipControls does not support Anonymous requests!"
)

// operationRequirements returns the requirements of each operation, all of which must be met. S3
// operations missing from the map are not implemented and are denied to anonymous callers.
func needs() map[string][]need {
	all := map[string][]need{
		opListBuckets:  {{action: policy.ListAllMyBuckets}},
		opCreateBucket: createNeeds,

		"HeadBucket":           {{action: policy.ListBucket, of: ofBucket, grant: acl.Read}},
		"ListObjects":          {{action: policy.ListBucket, of: ofBucket, grant: acl.Read}},
		"ListObjectsV2":        {{action: policy.ListBucket, of: ofBucket, grant: acl.Read}},
		"ListObjectVersions":   {{action: policy.ListBucketVersions, of: ofBucket, grant: acl.Read}},
		"ListMultipartUploads": {{action: policy.ListBucketMultipartUploads, of: ofBucket, grant: acl.Read}},
		"GetBucketAcl":         {{action: policy.GetBucketAcl, of: ofBucket, grant: acl.ReadACP}},
		"PutBucketAcl":         {{action: policy.PutBucketAcl, of: ofBucket, grant: acl.WriteACP}},

		"GetObject":           {readNeed},
		"HeadObject":          {readNeed},
		"GetObjectAttributes": {readNeed, {action: policy.GetObjectAttributes, version: policy.GetObjectVersionAttributes, of: ofObject, grant: acl.Read}},
		"GetObjectAcl":        {{action: policy.GetObjectAcl, version: policy.GetObjectVersionAcl, of: ofObject, grant: acl.ReadACP}},
		"GetObjectTagging":    {{action: policy.GetObjectTagging, version: policy.GetObjectVersionTagging, of: ofObject}},
		"GetObjectLegalHold":  {{action: policy.GetObjectLegalHold, of: ofObject}},
		"GetObjectRetention":  {{action: policy.GetObjectRetention, of: ofObject}},
		"PutObjectAcl":        {{action: policy.PutObjectAcl, version: policy.PutObjectVersionAcl, of: ofObject, grant: acl.WriteACP}},
		"PutObjectTagging":    {{action: policy.PutObjectTagging, version: policy.PutObjectVersionTagging, of: ofObject}},
		"DeleteObjectTagging": {{action: policy.DeleteObjectTagging, version: policy.DeleteObjectVersionTagging, of: ofObject}},
		"PutObjectLegalHold":  {{action: policy.PutObjectLegalHold, of: ofObject}},
		"PutObjectRetention":  {{action: policy.PutObjectRetention, of: ofObject}},

		opPutObject:               writeNeeds,
		"PostObject":              writeNeeds,
		"CreateMultipartUpload":   writeNeeds,
		"CopyObject":              append([]need{sourceNeed}, writeNeeds...),
		"UploadPart":              {{action: policy.PutObject, of: ofWrite, grant: acl.Write}},
		"UploadPartCopy":          {sourceNeed, {action: policy.PutObject, of: ofWrite, grant: acl.Write}},
		"CompleteMultipartUpload": {{action: policy.PutObject, of: ofWrite, grant: acl.Write}},
		"AbortMultipartUpload":    {{action: policy.AbortMultipartUpload, of: ofWrite, grant: acl.Write}},
		"ListParts":               {{action: policy.ListMultipartUploadParts, of: ofWrite, grant: acl.Write}},
		"DeleteObject":            {deleteNeed, compareNeed},
		"DeleteObjects":           {{action: policy.DeleteObject, of: ofWrite, grant: acl.Write, when: (*call).outsideNobodyAllows}},
	}
	for op, action := range bucketActions {
		// An account that was granted s3:* must not be able to take over the bucket by replacing
		// its policy.
		own := action == policy.GetBucketPolicy || action == policy.PutBucketPolicy || action == policy.DeleteBucketPolicy
		all[op] = []need{{action: action, of: ofBucket, own: own}}
	}
	return all
}

var (
	readNeed   = need{action: policy.GetObject, version: policy.GetObjectVersion, of: ofObject, grant: acl.Read}
	sourceNeed = need{action: policy.GetObject, version: policy.GetObjectVersion, of: ofSource, grant: acl.Read}
	deleteNeed = need{action: policy.DeleteObject, version: policy.DeleteObjectVersion, of: ofWrite, grant: acl.Write}
	// requireReadToCompare applies to conditional deletes, whose result reveals information about
	// the object.
	compareNeed = need{action: readNeed.action, version: readNeed.version, of: readNeed.of, grant: readNeed.grant, with: []string{ifMatch, ifSize, ifModified}, when: (*call).comparesContent}
	listNeed    = need{action: policy.ListBucket, of: ofBucket, grant: acl.Read}
	bypassNeed  = need{action: policy.BypassGovernanceRetention, of: ofWrite}
	// requireTagging applies when a new object has tags, either from the request or from the copy
	// source.
	taggingNeed = need{action: policy.PutObjectTagging, of: ofWrite, grant: acl.Write}

	createNeeds = []need{
		{action: policy.CreateBucket},
		{action: policy.PutBucketAcl, with: listHeaders},
		{action: policy.PutBucketOwnershipControls, with: []string{headerOwnership}},
		{action: policy.PutBucketObjectLockConfiguration, with: []string{headerLockEnabled}},
	}
	writeNeeds = []need{
		{action: policy.PutObject, of: ofWrite, grant: acl.Write},
		// WRITE permission in the bucket ACL also allows setting the ACL and tags of the new
		// object.
		{action: policy.PutObjectAcl, of: ofWrite, grant: acl.Write, with: listHeaders, when: (*call).givesAway},
		{action: taggingNeed.action, of: taggingNeed.of, grant: taggingNeed.grant, with: []string{headerTagging}},
		{action: policy.PutObjectRetention, of: ofWrite, with: []string{headerLockMode, headerLockUntil}},
		{action: policy.PutObjectLegalHold, of: ofWrite, with: []string{headerLockHold}},
	}
)

// appliesTo reports whether the request must meet requirement n.
func (n *need) isFor(c *call) bool {
	named := func(header string) bool { return c.header(header) != "" }
	return (n.with == nil || slices.ContainsFunc(n.with, named)) && (n.when == nil || n.when(c))
}

func (c *call) lockHeaders() lock.Headers {
	return lock.Headers{Mode: c.header(headerLockMode), Until: c.header(headerLockUntil), Hold: c.header(headerLockHold)}
}

// bucketActions maps bucket operations to the single action that they require. ACLs cannot grant
// these actions.
var bucketActions = map[string]string{
	"GetBucketAccelerateConfiguration": policy.GetAccelerateConfiguration, "PutBucketAccelerateConfiguration": policy.PutAccelerateConfiguration,
	"GetBucketCors": policy.GetBucketCORS, "PutBucketCors": policy.PutBucketCORS, "DeleteBucketCors": policy.PutBucketCORS,
	"GetBucketEncryption": policy.GetEncryptionConfiguration, "PutBucketEncryption": policy.PutEncryptionConfiguration,
	"DeleteBucketEncryption":          policy.PutEncryptionConfiguration,
	"GetBucketLifecycleConfiguration": policy.GetLifecycleConfiguration, "PutBucketLifecycleConfiguration": policy.PutLifecycleConfiguration,
	"DeleteBucketLifecycle":      policy.PutLifecycleConfiguration,
	"GetBucketLocation":          policy.GetBucketLocation,
	"GetBucketOwnershipControls": policy.GetBucketOwnershipControls, "PutBucketOwnershipControls": policy.PutBucketOwnershipControls,
	"DeleteBucketOwnershipControls": policy.PutBucketOwnershipControls,
	"GetBucketPolicy":               policy.GetBucketPolicy, "PutBucketPolicy": policy.PutBucketPolicy, "DeleteBucketPolicy": policy.DeleteBucketPolicy,
	"GetBucketPolicyStatus": policy.GetBucketPolicyStatus,
	"GetBucketReplication":  policy.GetReplicationConfiguration, "PutBucketReplication": policy.PutReplicationConfiguration,
	"DeleteBucketReplication": policy.PutReplicationConfiguration,
	"GetBucketRequestPayment": policy.GetBucketRequestPayment, "PutBucketRequestPayment": policy.PutBucketRequestPayment,
	"GetBucketTagging": policy.GetBucketTagging, "PutBucketTagging": policy.PutBucketTagging, "DeleteBucketTagging": policy.PutBucketTagging,
	"GetBucketVersioning": policy.GetBucketVersioning, "PutBucketVersioning": policy.PutBucketVersioning,
	"GetBucketWebsite": policy.GetBucketWebsite, "PutBucketWebsite": policy.PutBucketWebsite, "DeleteBucketWebsite": policy.DeleteBucketWebsite,
	"GetBucketLogging": policy.GetBucketLogging, "PutBucketLogging": policy.PutBucketLogging,
	"GetBucketNotificationConfiguration": policy.GetBucketNotification, "PutBucketNotificationConfiguration": policy.PutBucketNotification,
	"GetObjectLockConfiguration": policy.GetBucketObjectLockConfiguration, "PutObjectLockConfiguration": policy.PutBucketObjectLockConfiguration,
	"GetPublicAccessBlock": policy.GetBucketPublicAccessBlock, "PutPublicAccessBlock": policy.PutBucketPublicAccessBlock,
	"DeletePublicAccessBlock": policy.PutBucketPublicAccessBlock,
	"DeleteBucket":            policy.DeleteBucket,
}
