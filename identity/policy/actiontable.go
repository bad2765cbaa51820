package policy

import (
	"slices"
	"strings"
)

// resourceLevel is the type of resource that an action applies to.
type resourceLevel uint8

const (
	onAccount resourceLevel = 0
	onBucket  resourceLevel = 1 << iota
	onObject
)

// s3Action describes an Amazon S3 action. Policies can refer to an action even if Holdfast does not
// implement it.
type s3Action struct {
	name      string
	lowerName string
	level     resourceLevel
	keys      keySet
}

func sortInPlace(s []string) []string {
	slices.Sort(s)
	return s
}

// MatchesBucketAction reports whether an action, or a pattern such as s3:List*, matches any
// bucket-level S3 action.
func MatchesBucketAction(action string) bool {
	p, err := parsePattern(strings.ToLower(action), true, false)
	return err == nil && slices.ContainsFunc(s3Actions, func(a s3Action) bool { return a.level&onBucket != 0 && matchTokens(p.tokens, a.lowerName) })
}

const (
	objectRead  = keysExistingTag
	objectWrite = keysPut | keysACL | keysEncryption | keysCopy | keysRequestTag | keysLock | keysWrite
)

// s3Actions lists the S3 actions, as documented in AWS's "Actions, resources, and condition keys
// for Amazon S3".
var s3Actions = func() []s3Action {
	var all []s3Action
	add := func(l resourceLevel, keys keySet, names ...string) {
		for _, n := range names {
			n = "s3:" + strings.TrimPrefix(n, "s3:")
			all = append(all, s3Action{name: n, lowerName: strings.ToLower(n), level: l, keys: keys | keysAll})
		}
	}
	add(onObject, objectRead, GetObject, GetObjectAcl, GetObjectAttributes, "GetObjectTorrent")
	add(onObject, objectRead|keysVersion, GetObjectVersion, GetObjectVersionAcl, GetObjectVersionAttributes, "GetObjectVersionTorrent")
	add(onObject, 0, GetObjectLegalHold, GetObjectRetention, GetObjectVersionForReplication, RestoreObject, ListMultipartUploadParts, AbortMultipartUpload)
	add(onObject, keysExistingTag, "GetObjectAnnotation", "ListObjectAnnotations", "PutObjectAnnotation", "DeleteObjectAnnotation", "GetIncompleteUpload")
	add(onObject, objectWrite, PutObject)
	add(onObject, keysACL|keysPut|keysExistingTag, PutObjectAcl)
	add(onObject, keysACL|keysPut|keysExistingTag|keysVersion, PutObjectVersionAcl)
	// keysCreation is a Holdfast extension. It lets a policy restrict tagging permissions to
	// uploads and copies.
	add(onObject, objectRead|keysCreation, GetObjectTagging)
	add(onObject, objectRead|keysVersion|keysCreation, GetObjectVersionTagging)
	add(onObject, keysRequestTag|keysExistingTag|keysCreation, PutObjectTagging)
	add(onObject, keysRequestTag|keysExistingTag|keysVersion, PutObjectVersionTagging)
	add(onObject, keysExistingTag, DeleteObjectTagging)
	add(onObject, keysExistingTag|keysVersion, DeleteObjectVersionTagging)
	add(onObject, keysWrite, DeleteObject)
	add(onObject, keysVersion|keysWrite, DeleteObjectVersion)
	add(onObject, keysLock, PutObjectLegalHold, PutObjectRetention, BypassGovernanceRetention)
	add(onObject, keysEncryption|keysOther, ReplicateObject, ReplicateDelete, ReplicateTags, "ObjectOwnerOverrideToBucketOwner", "InitiateReplication")
	add(onObject, keysEncryption|keysOther|keysExistingTag|keysVersion, UpdateObjectEncryption)

	add(onBucket, keysList|keysBucketTag, ListBucket, ListBucketVersions)
	add(onBucket, keysBucketTag, ListBucketMultipartUploads, ManageCustomerKeys)
	add(onBucket, keysACL|keysCreate|keysOwnership, CreateBucket)
	add(onBucket, keysACL|keysBucketTag, PutBucketAcl)
	add(onBucket, keysOwnership|keysBucketTag, PutBucketOwnershipControls)
	add(onBucket, keysInventory|keysBucketTag, PutInventoryConfiguration)
	add(onBucket, keysOther|keysBucketTag, PutReplicationConfiguration, "PauseReplication")
	add(onBucket, keysBucketTag, DeleteBucket, DeleteBucketPolicy, DeleteBucketWebsite,
		GetAccelerateConfiguration, GetAnalyticsConfiguration, GetBucketAcl, GetBucketCORS, GetBucketLocation, GetBucketLogging, GetBucketNotification,
		GetBucketObjectLockConfiguration, GetBucketOwnershipControls, GetBucketPolicy, GetBucketPolicyStatus, GetBucketPublicAccessBlock,
		GetBucketRequestPayment, GetBucketTagging, GetBucketVersioning, GetBucketWebsite, GetEncryptionConfiguration, GetIntelligentTiering,
		GetInventoryConfiguration, GetLifecycleConfiguration, GetMetricsConfiguration, GetReplicationConfiguration,
		PutAccelerateConfiguration, PutAnalyticsConfiguration, PutBucketCORS, PutBucketLogging, PutBucketNotification,
		PutBucketPolicy, PutBucketPublicAccessBlock, PutBucketRequestPayment, PutBucketTagging, PutBucketVersioning, PutBucketWebsite,
		PutEncryptionConfiguration, PutIntelligentTiering, PutLifecycleConfiguration, PutMetricsConfiguration,
		"GetBucketAbac", "PutBucketAbac", "GetBucketDefaultStorageClass", "PutBucketDefaultStorageClass", "UpdateBucketMetadataAnnotationTableConfiguration",
		"CreateBucketMetadataTableConfiguration", "GetBucketMetadataTableConfiguration",
		"DeleteBucketMetadataTableConfiguration", "UpdateBucketMetadataInventoryTableConfiguration", "UpdateBucketMetadataJournalTableConfiguration",
		"TagResource", "UntagResource", "ListTagsForResource")
	// For this action, the condition keys for retention refer to the retention period in the
	// submitted configuration.
	add(onBucket, keysRetention|keysLock|keysBucketTag, PutBucketObjectLockConfiguration)

	add(onAccount, 0, ListAllMyBuckets, "GetAccountPublicAccessBlock", "PutAccountPublicAccessBlock", "ListAccessPoints", "CreateAccessPoint",
		"DeleteAccessPoint", "GetAccessPoint", "PutAccessPointPolicy", "GetAccessPointPolicy", "DeleteAccessPointPolicy", "CreateJob", "DescribeJob",
		"ListJobs", "UpdateJobPriority", "UpdateJobStatus", "PutStorageLensConfiguration", "GetStorageLensConfiguration", "ListStorageLensConfigurations")
	return all
}()

// lowerActions maps the names of known actions to their lower-case form, so that Evaluate need not
// convert them for each request.
var lowerActions = func() map[string]string {
	m := make(map[string]string, len(s3Actions))
	for i := range s3Actions {
		m[s3Actions[i].name] = s3Actions[i].lowerName
	}
	return m
}()
