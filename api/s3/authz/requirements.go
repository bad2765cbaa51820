package authz

import (
	"holdfast/bucket/acl"
	"holdfast/identity/policy"
)

// Scope identifies the type of resource that a requirement applies to.
type Scope uint8

// Scopes of requirements.
const (
	ScopeAccount Scope = iota // the caller's own account
	ScopeBucket
	ScopeObject     // an existing object; its owner and ACL are considered
	ScopeKey        // a key in a bucket; only the bucket's owner and ACL are considered
	ScopeCopySource // the source object of a copy
)

// Requirement describes a permission that an operation requires.
type Requirement struct {
	Action        string
	VersionAction string // replaces Action if the request has a version ID; optional
	Scope         Scope
	grant         acl.Permission // ACL permission that grants the action, if any
	Headers       []string       // if set, applies only to requests with one of these headers
	when          condition      // if set, applies only when the condition holds
	OwnerOnly     bool           // restricted to the owner's account, regardless of the bucket policy
}

// condition restricts a requirement to some requests.
type condition uint8

const (
	whenComparingContent condition = iota + 1
	whenGrantingToOthers
	whenAnonymousWithoutPolicy
	whenStoringBucketACL
)

// Request headers that require additional permissions, in canonical form.
const (
	HeaderACL              = "X-Amz-Acl"
	HeaderGrantRead        = "X-Amz-Grant-Read"
	HeaderGrantWrite       = "X-Amz-Grant-Write"
	HeaderGrantReadACP     = "X-Amz-Grant-Read-Acp"
	HeaderGrantWriteACP    = "X-Amz-Grant-Write-Acp"
	HeaderGrantFullControl = "X-Amz-Grant-Full-Control"
	HeaderOwnership        = "X-Amz-Object-Ownership"
	HeaderLockEnabled      = "X-Amz-Bucket-Object-Lock-Enabled"
	HeaderLockMode         = "X-Amz-Object-Lock-Mode"
	HeaderLockUntil        = "X-Amz-Object-Lock-Retain-Until-Date"
	HeaderLockHold         = "X-Amz-Object-Lock-Legal-Hold"
	HeaderTagging          = "X-Amz-Tagging"
	HeaderIfMatch          = "If-Match"
	HeaderIfModified       = "X-Amz-If-Match-Last-Modified-Time"
	HeaderIfSize           = "X-Amz-If-Match-Size"
)

// ACLHeaders lists the headers that set an ACL.
var ACLHeaders = []string{HeaderACL, HeaderGrantRead, HeaderGrantWrite, HeaderGrantReadACP, HeaderGrantWriteACP, HeaderGrantFullControl}

// anonymousDenials lists the operations that always require authentication, regardless of policies
// and ACLs. Each value is the error message that AWS returns to anonymous callers.
var anonymousDenials = map[string]string{
	"CreateBucket":                  msgSignIn,
	"PutBucketAcl":                  msgSignIn,
	"PutObjectAcl":                  msgSignIn,
	"CreateMultipartUpload":         "Anonymous users cannot initiate multipart uploads.  Please authenticate.",
	"CopyObject":                    msgSignInToCopy,
	"UploadPartCopy":                msgSignInToCopy,
	"GetBucketOwnershipControls":    "s3:GetBucketOwnershipControls does not support Anonymous requests!",
	"PutBucketOwnershipControls":    msgSignInForOwnership,
	"DeleteBucketOwnershipControls": msgSignInForOwnership,
	"UpdateObjectEncryption":        msgSignIn,
	"EnforceCustomerKeys":           msgSignIn,
	"ReactivateCustomerKey":         msgSignIn,
	"RegisterCustomerKey":           msgSignIn,
	"RemoveCustomerKey":             msgSignIn,
	"RetireCustomerKey":             msgSignIn,
	"ListCustomerKeys":              msgSignIn,
	"ListCustomerKeyUploads":        msgSignIn,
	"ListCustomerKeyVersions":       msgSignIn,
}

const (
	msgSignIn             = "Anonymous users cannot invoke this API.  Please authenticate."
	msgSignInToCopy       = "Anonymous users cannot copy objects.  Please authenticate."
	msgSignInForOwnership = "s3:PutBucketOwnershipControls does not support Anonymous requests!"
)

// operationRequirements returns the requirements of each operation. A caller must meet all of them.
// S3 operations that are missing from the map are not implemented, and are denied to anonymous
// callers.
func operationRequirements() map[string][]Requirement {
	all := map[string][]Requirement{
		"ListBuckets":  {{Action: policy.ListAllMyBuckets}},
		"CreateBucket": createRequirements,

		"HeadBucket":           {{Action: policy.ListBucket, Scope: ScopeBucket, grant: acl.Read}},
		"ListObjects":          {{Action: policy.ListBucket, Scope: ScopeBucket, grant: acl.Read}},
		"ListObjectsV2":        {{Action: policy.ListBucket, Scope: ScopeBucket, grant: acl.Read}},
		"ListObjectVersions":   {{Action: policy.ListBucketVersions, Scope: ScopeBucket, grant: acl.Read}},
		"ListMultipartUploads": {{Action: policy.ListBucketMultipartUploads, Scope: ScopeBucket, grant: acl.Read}},
		"GetBucketAcl":         {{Action: policy.GetBucketAcl, Scope: ScopeBucket, grant: acl.ReadACP}},
		"PutBucketAcl":         {{Action: policy.PutBucketAcl, Scope: ScopeBucket, grant: acl.WriteACP}},

		"GetObject":           {requireRead},
		"HeadObject":          {requireRead},
		"GetObjectAttributes": {requireRead, {Action: policy.GetObjectAttributes, VersionAction: policy.GetObjectVersionAttributes, Scope: ScopeObject, grant: acl.Read}},
		"GetObjectAcl":        {{Action: policy.GetObjectAcl, VersionAction: policy.GetObjectVersionAcl, Scope: ScopeObject, grant: acl.ReadACP}},
		"GetObjectTagging":    {{Action: policy.GetObjectTagging, VersionAction: policy.GetObjectVersionTagging, Scope: ScopeObject}},
		"GetObjectLegalHold":  {{Action: policy.GetObjectLegalHold, Scope: ScopeObject}},
		"GetObjectRetention":  {{Action: policy.GetObjectRetention, Scope: ScopeObject}},
		"PutObjectAcl":        {{Action: policy.PutObjectAcl, VersionAction: policy.PutObjectVersionAcl, Scope: ScopeObject, grant: acl.WriteACP}},
		"PutObjectTagging":    {{Action: policy.PutObjectTagging, VersionAction: policy.PutObjectVersionTagging, Scope: ScopeObject}},
		"DeleteObjectTagging": {{Action: policy.DeleteObjectTagging, VersionAction: policy.DeleteObjectVersionTagging, Scope: ScopeObject}},
		"PutObjectLegalHold":  {{Action: policy.PutObjectLegalHold, Scope: ScopeObject}},
		"PutObjectRetention":  {{Action: policy.PutObjectRetention, Scope: ScopeObject}},
		// Neither an ACL nor object ownership permits key rotation, because a rotation can make a
		// version unreadable to the bucket owner.
		"UpdateObjectEncryption": {{Action: policy.UpdateObjectEncryption, Scope: ScopeObject}},

		"PutObject":               writeRequirements,
		"PostObject":              writeRequirements,
		"CreateMultipartUpload":   writeRequirements,
		"CopyObject":              append([]Requirement{requireSourceRead}, writeRequirements...),
		"UploadPart":              {{Action: policy.PutObject, Scope: ScopeKey, grant: acl.Write}},
		"UploadPartCopy":          {requireSourceRead, {Action: policy.PutObject, Scope: ScopeKey, grant: acl.Write}},
		"CompleteMultipartUpload": {{Action: policy.PutObject, Scope: ScopeKey, grant: acl.Write}},
		"AbortMultipartUpload":    {{Action: policy.AbortMultipartUpload, Scope: ScopeKey, grant: acl.Write}},
		"ListParts":               {{Action: policy.ListMultipartUploadParts, Scope: ScopeKey, grant: acl.Write}},
		"DeleteObject":            {requireDelete, requireReadToCompare},
		"DeleteObjects":           {{Action: policy.DeleteObject, Scope: ScopeKey, grant: acl.Write, when: whenAnonymousWithoutPolicy}},
	}
	for op, action := range bucketActions {
		// An account that was granted s3:* must not be able to take over the bucket by replacing
		// its policy.
		own := action == policy.GetBucketPolicy || action == policy.PutBucketPolicy || action == policy.DeleteBucketPolicy
		all[op] = []Requirement{{Action: action, Scope: ScopeBucket, OwnerOnly: own}}
	}
	return all
}

var (
	requireRead       = Requirement{Action: policy.GetObject, VersionAction: policy.GetObjectVersion, Scope: ScopeObject, grant: acl.Read}
	requireSourceRead = Requirement{Action: policy.GetObject, VersionAction: policy.GetObjectVersion, Scope: ScopeCopySource, grant: acl.Read}
	requireDelete     = Requirement{Action: policy.DeleteObject, VersionAction: policy.DeleteObjectVersion, Scope: ScopeKey, grant: acl.Write}
	// requireReadToCompare applies to conditional deletes, whose result reveals information about
	// the object.
	requireReadToCompare = Requirement{Action: requireRead.Action, VersionAction: requireRead.VersionAction, Scope: requireRead.Scope, grant: requireRead.grant, Headers: []string{HeaderIfMatch, HeaderIfSize, HeaderIfModified}, when: whenComparingContent}
	requireList          = Requirement{Action: policy.ListBucket, Scope: ScopeBucket, grant: acl.Read}
	requireSourceTags    = Requirement{Action: policy.GetObjectTagging, VersionAction: policy.GetObjectVersionTagging, Scope: ScopeCopySource}
	// requireTagging applies when a new object has tags, either from the request or from the copy
	// source.
	requireTagging = Requirement{Action: policy.PutObjectTagging, Scope: ScopeKey, grant: acl.Write}

	createRequirements = []Requirement{
		{Action: policy.CreateBucket},
		{Action: policy.PutBucketAcl, Headers: ACLHeaders, when: whenStoringBucketACL},
		{Action: policy.PutBucketOwnershipControls, Headers: []string{HeaderOwnership}},
		{Action: policy.PutBucketObjectLockConfiguration, Headers: []string{HeaderLockEnabled}},
	}
	writeRequirements = []Requirement{
		{Action: policy.PutObject, Scope: ScopeKey, grant: acl.Write},
		// WRITE permission in the bucket ACL also allows setting the ACL and tags of the new
		// object.
		{Action: policy.PutObjectAcl, Scope: ScopeKey, grant: acl.Write, Headers: ACLHeaders, when: whenGrantingToOthers},
		{Action: requireTagging.Action, Scope: requireTagging.Scope, grant: requireTagging.grant, Headers: []string{HeaderTagging}},
		{Action: policy.PutObjectRetention, Scope: ScopeKey, Headers: []string{HeaderLockMode, HeaderLockUntil}},
		{Action: policy.PutObjectLegalHold, Scope: ScopeKey, Headers: []string{HeaderLockHold}},
	}
)

// bucketActions maps each bucket operation to the single action that it requires. ACLs cannot grant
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

	"EnforceCustomerKeys": policy.ManageCustomerKeys, "RegisterCustomerKey": policy.ManageCustomerKeys, "RetireCustomerKey": policy.ManageCustomerKeys,
	// The handlers also restrict these two operations to the root user.
	"ReactivateCustomerKey": policy.ManageCustomerKeys, "RemoveCustomerKey": policy.ManageCustomerKeys,
	"ListCustomerKeys":       policy.GetEncryptionConfiguration,
	"ListCustomerKeyUploads": policy.ListBucketMultipartUploads, "ListCustomerKeyVersions": policy.ListBucketVersions,
}
