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
	scopeAccount scope = iota // the caller's own account
	scopeBucket
	scopeObject     // an existing object; its owner and ACL are considered
	scopeKey        // a key in a bucket; only the bucket's owner and ACL are considered
	scopeCopySource // the source object of a copy
)

// requirement describes a permission that an operation requires.
type requirement struct {
	action        string
	versionAction string // replaces action if the request has a version ID; optional
	scope         scope
	grant         acl.Permission   // ACL permission that grants the action, if any
	headers       []string         // if set, applies only to requests with one of these headers
	when          func(*call) bool // if set, applies only when it returns true
	ownerOnly     bool             // restricted to the owner's account, regardless of the bucket policy
	entry         *deleteEntry     // the DeleteObjects entry being authorized, or nil
	lookup        *objectLookup    // if set, receives the object whose owner authorized a delete
}

// anonymousDenials maps the operations that always require authentication to the AWS error message
// for anonymous callers. No policy or ACL can override this.
var anonymousDenials = map[string]string{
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
func operationRequirements() map[string][]requirement {
	all := map[string][]requirement{
		opListBuckets:  {{action: policy.ListAllMyBuckets}},
		opCreateBucket: createRequirements,

		"HeadBucket":           {{action: policy.ListBucket, scope: scopeBucket, grant: acl.Read}},
		"ListObjects":          {{action: policy.ListBucket, scope: scopeBucket, grant: acl.Read}},
		"ListObjectsV2":        {{action: policy.ListBucket, scope: scopeBucket, grant: acl.Read}},
		"ListObjectVersions":   {{action: policy.ListBucketVersions, scope: scopeBucket, grant: acl.Read}},
		"ListMultipartUploads": {{action: policy.ListBucketMultipartUploads, scope: scopeBucket, grant: acl.Read}},
		"GetBucketAcl":         {{action: policy.GetBucketAcl, scope: scopeBucket, grant: acl.ReadACP}},
		"PutBucketAcl":         {{action: policy.PutBucketAcl, scope: scopeBucket, grant: acl.WriteACP}},

		"GetObject":           {requireRead},
		"HeadObject":          {requireRead},
		"GetObjectAttributes": {requireRead, {action: policy.GetObjectAttributes, versionAction: policy.GetObjectVersionAttributes, scope: scopeObject, grant: acl.Read}},
		"GetObjectAcl":        {{action: policy.GetObjectAcl, versionAction: policy.GetObjectVersionAcl, scope: scopeObject, grant: acl.ReadACP}},
		"GetObjectTagging":    {{action: policy.GetObjectTagging, versionAction: policy.GetObjectVersionTagging, scope: scopeObject}},
		"GetObjectLegalHold":  {{action: policy.GetObjectLegalHold, scope: scopeObject}},
		"GetObjectRetention":  {{action: policy.GetObjectRetention, scope: scopeObject}},
		"PutObjectAcl":        {{action: policy.PutObjectAcl, versionAction: policy.PutObjectVersionAcl, scope: scopeObject, grant: acl.WriteACP}},
		"PutObjectTagging":    {{action: policy.PutObjectTagging, versionAction: policy.PutObjectVersionTagging, scope: scopeObject}},
		"DeleteObjectTagging": {{action: policy.DeleteObjectTagging, versionAction: policy.DeleteObjectVersionTagging, scope: scopeObject}},
		"PutObjectLegalHold":  {{action: policy.PutObjectLegalHold, scope: scopeObject}},
		"PutObjectRetention":  {{action: policy.PutObjectRetention, scope: scopeObject}},

		opPutObject:               writeRequirements,
		"PostObject":              writeRequirements,
		"CreateMultipartUpload":   writeRequirements,
		"CopyObject":              append([]requirement{requireSourceRead}, writeRequirements...),
		"UploadPart":              {{action: policy.PutObject, scope: scopeKey, grant: acl.Write}},
		"UploadPartCopy":          {requireSourceRead, {action: policy.PutObject, scope: scopeKey, grant: acl.Write}},
		"CompleteMultipartUpload": {{action: policy.PutObject, scope: scopeKey, grant: acl.Write}},
		"AbortMultipartUpload":    {{action: policy.AbortMultipartUpload, scope: scopeKey, grant: acl.Write}},
		"ListParts":               {{action: policy.ListMultipartUploadParts, scope: scopeKey, grant: acl.Write}},
		"DeleteObject":            {requireDelete, requireReadToCompare},
		"DeleteObjects":           {{action: policy.DeleteObject, scope: scopeKey, grant: acl.Write, when: (*call).isAnonymousWithoutPolicy}},
	}
	for op, action := range bucketActions {
		// An account that was granted s3:* must not be able to take over the bucket by replacing
		// its policy.
		own := action == policy.GetBucketPolicy || action == policy.PutBucketPolicy || action == policy.DeleteBucketPolicy
		all[op] = []requirement{{action: action, scope: scopeBucket, ownerOnly: own}}
	}
	return all
}

var (
	requireRead       = requirement{action: policy.GetObject, versionAction: policy.GetObjectVersion, scope: scopeObject, grant: acl.Read}
	requireSourceRead = requirement{action: policy.GetObject, versionAction: policy.GetObjectVersion, scope: scopeCopySource, grant: acl.Read}
	requireDelete     = requirement{action: policy.DeleteObject, versionAction: policy.DeleteObjectVersion, scope: scopeKey, grant: acl.Write}
	// requireReadToCompare applies to conditional deletes, whose result reveals information about
	// the object.
	requireReadToCompare = requirement{action: requireRead.action, versionAction: requireRead.versionAction, scope: requireRead.scope, grant: requireRead.grant, headers: []string{ifMatch, ifSize, ifModified}, when: (*call).comparesContent}
	requireList          = requirement{action: policy.ListBucket, scope: scopeBucket, grant: acl.Read}
	requireBypass        = requirement{action: policy.BypassGovernanceRetention, scope: scopeKey}
	// requireTagging applies when a new object has tags, either from the request or from the copy
	// source.
	requireTagging = requirement{action: policy.PutObjectTagging, scope: scopeKey, grant: acl.Write}

	createRequirements = []requirement{
		{action: policy.CreateBucket},
		{action: policy.PutBucketAcl, headers: aclHeaderNames},
		{action: policy.PutBucketOwnershipControls, headers: []string{headerOwnership}},
		{action: policy.PutBucketObjectLockConfiguration, headers: []string{headerLockEnabled}},
	}
	writeRequirements = []requirement{
		{action: policy.PutObject, scope: scopeKey, grant: acl.Write},
		// WRITE permission in the bucket ACL also allows setting the ACL and tags of the new
		// object.
		{action: policy.PutObjectAcl, scope: scopeKey, grant: acl.Write, headers: aclHeaderNames, when: (*call).grantsToOthers},
		{action: requireTagging.action, scope: requireTagging.scope, grant: requireTagging.grant, headers: []string{headerTagging}},
		{action: policy.PutObjectRetention, scope: scopeKey, headers: []string{headerLockMode, headerLockUntil}},
		{action: policy.PutObjectLegalHold, scope: scopeKey, headers: []string{headerLockHold}},
	}
)

// appliesTo reports whether the request must meet requirement n.
func (n *requirement) appliesTo(c *call) bool {
	named := func(header string) bool { return c.header(header) != "" }
	return (n.headers == nil || slices.ContainsFunc(n.headers, named)) && (n.when == nil || n.when(c))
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
