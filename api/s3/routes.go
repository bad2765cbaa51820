package s3

import (
	"net/http"

	"holdfast/api/s3/keyregistry"
	"holdfast/api/s3/listing"
	"holdfast/api/s3/params"
)

const (
	get     = http.MethodGet
	put     = http.MethodPut
	post    = http.MethodPost
	head    = http.MethodHead
	del     = http.MethodDelete
	options = http.MethodOptions

	opListBuckets  = "ListBuckets"
	opCreateBucket = "CreateBucket"
	opPutObject    = "PutObject"
)

// routes returns the routes for all operations of the S3 API, except for those whose requests
// cannot be distinguished from another operation. The exceptions are ListDirectoryBuckets, which
// differs from ListBuckets only in its endpoint, and the deprecated GetBucketLifecycle,
// PutBucketLifecycle, GetBucketNotification and PutBucketNotification.
func routes() []route {
	return append(append(serviceRoutes(), bucketRoutes()...), objectRoutes()...)
}

func serviceRoutes() []route {
	return []route{
		{op: opListBuckets, method: get, level: levelService, run: (*call).listBuckets},
		{op: "WriteGetObjectResponse", method: post, level: levelBucket, bucket: "WriteGetObjectResponse"},
		{op: "PreflightRequest", method: options, level: levelService, run: (*call).handlePreflight, public: true},
		{op: "PreflightRequest", method: options, level: levelBucket, run: (*call).handlePreflight, public: true},
		{op: "PreflightRequest", method: options, level: levelObject, run: (*call).handlePreflight, public: true},
	}
}

func bucketRoutes() []route {
	b := levelBucket
	getSetting, putSetting, deleteSetting := withBucket((*call).getSetting), (*call).putSetting, withBucket((*call).deleteSetting)
	return []route{
		{op: "CreateSession", method: get, level: b, query: "session"},
		{op: "GetBucketAbac", method: get, level: b, query: "abac"},
		{op: "GetBucketAccelerateConfiguration", method: get, level: b, query: "accelerate", run: getSetting},
		{op: "GetBucketAcl", method: get, level: b, query: "acl", run: getSetting},
		{op: "GetBucketAnalyticsConfiguration", method: get, level: b, query: "analytics", extraQuery: "id"},
		{op: "ListBucketAnalyticsConfigurations", method: get, level: b, query: "analytics"},
		{op: "GetBucketCors", method: get, level: b, query: "cors", run: getSetting},
		{op: "GetBucketDefaultStorageClass", method: get, level: b, query: "default-storage-class"},
		{op: "GetBucketEncryption", method: get, level: b, query: "encryption", run: getSetting},
		{op: "GetBucketIntelligentTieringConfiguration", method: get, level: b, query: "intelligent-tiering", extraQuery: "id"},
		{op: "ListBucketIntelligentTieringConfigurations", method: get, level: b, query: "intelligent-tiering"},
		{op: "GetBucketInventoryConfiguration", method: get, level: b, query: "inventory", extraQuery: "id"},
		{op: "ListBucketInventoryConfigurations", method: get, level: b, query: "inventory"},
		{op: "GetBucketLifecycleConfiguration", method: get, level: b, query: "lifecycle", run: getSetting},
		{op: "GetBucketLocation", method: get, level: b, query: "location", run: getSetting},
		{op: "GetBucketLogging", method: get, level: b, query: "logging", run: getSetting},
		{op: "GetBucketMetadataConfiguration", method: get, level: b, query: "metadataConfiguration"},
		{op: "GetBucketMetadataTableConfiguration", method: get, level: b, query: "metadataTable"},
		{op: "GetBucketMetricsConfiguration", method: get, level: b, query: "metrics", extraQuery: "id"},
		{op: "ListBucketMetricsConfigurations", method: get, level: b, query: "metrics"},
		{op: "GetBucketNotificationConfiguration", method: get, level: b, query: "notification", run: getSetting},
		{op: "GetBucketOwnershipControls", method: get, level: b, query: "ownershipControls", run: getSetting},
		{op: "GetBucketPolicy", method: get, level: b, query: "policy", run: getSetting},
		{op: "GetBucketPolicyStatus", method: get, level: b, query: "policyStatus", run: getSetting},
		{op: "GetBucketReplication", method: get, level: b, query: "replication", run: getSetting},
		{op: "GetBucketRequestPayment", method: get, level: b, query: "requestPayment", run: getSetting},
		{op: "GetBucketTagging", method: get, level: b, query: "tagging", run: getSetting},
		{op: "GetBucketVersioning", method: get, level: b, query: "versioning", run: getSetting},
		{op: "GetBucketWebsite", method: get, level: b, query: "website", run: getSetting},
		{op: "GetObjectLockConfiguration", method: get, level: b, query: "object-lock", run: getSetting},
		{op: "GetPublicAccessBlock", method: get, level: b, query: "publicAccessBlock", run: getSetting},
		{op: "ListCustomerKeys", method: get, level: b, query: "customer-keys", run: keyHandler((*keyregistry.Registry).List)},
		{op: "ListCustomerKeyUploads", method: get, level: b, query: "customer-key-uploads", run: keyHandler((*keyregistry.Registry).ListUploads)},
		{op: "ListCustomerKeyVersions", method: get, level: b, query: "customer-key-versions", run: keyHandler((*keyregistry.Registry).ListVersions)},
		{op: "ListMultipartUploads", method: get, level: b, query: "uploads", run: listHandler(listing.Uploads)},
		{op: "ListObjectVersions", method: get, level: b, query: "versions", run: listHandler(listing.Versions)},
		{op: "ListObjectsV2", method: get, level: b, query: "list-type=2", run: withRegionHeader(listHandler(listing.ObjectsV2))},
		{op: "ListObjects", method: get, level: b, run: withRegionHeader(listHandler(listing.Objects))},

		{op: "HeadBucket", method: head, level: b, run: withBucket((*call).headBucket)},

		{op: "PutBucketAbac", method: put, level: b, query: "abac"},
		{op: "PutBucketAccelerateConfiguration", method: put, level: b, query: "accelerate"},
		{op: "PutBucketAcl", method: put, level: b, query: "acl", run: putSetting},
		{op: "PutBucketAnalyticsConfiguration", method: put, level: b, query: "analytics"},
		{op: "PutBucketCors", method: put, level: b, query: "cors", run: putSetting},
		{op: "PutBucketDefaultStorageClass", method: put, level: b, query: "default-storage-class"},
		{op: "PutBucketEncryption", method: put, level: b, query: "encryption", run: putSetting},
		{op: "PutBucketIntelligentTieringConfiguration", method: put, level: b, query: "intelligent-tiering"},
		{op: "PutBucketInventoryConfiguration", method: put, level: b, query: "inventory"},
		{op: "PutBucketLifecycleConfiguration", method: put, level: b, query: "lifecycle", run: putSetting},
		{op: "PutBucketLogging", method: put, level: b, query: "logging", run: putSetting},
		{op: "UpdateBucketMetadataAnnotationTableConfiguration", method: put, level: b, query: "metadataAnnotationTable"},
		{op: "UpdateBucketMetadataInventoryTableConfiguration", method: put, level: b, query: "metadataInventoryTable"},
		{op: "UpdateBucketMetadataJournalTableConfiguration", method: put, level: b, query: "metadataJournalTable"},
		{op: "PutBucketMetricsConfiguration", method: put, level: b, query: "metrics"},
		{op: "PutBucketNotificationConfiguration", method: put, level: b, query: "notification", run: putSetting},
		{op: "PutBucketOwnershipControls", method: put, level: b, query: "ownershipControls", run: putSetting},
		{op: "PutBucketPolicy", method: put, level: b, query: "policy", run: putSetting},
		{op: "PutBucketReplication", method: put, level: b, query: "replication", run: putSetting},
		{op: "PutBucketRequestPayment", method: put, level: b, query: "requestPayment", run: putSetting},
		{op: "PutBucketTagging", method: put, level: b, query: "tagging", run: putSetting},
		{op: "PutBucketVersioning", method: put, level: b, query: "versioning", run: putSetting},
		{op: "PutBucketWebsite", method: put, level: b, query: "website"},
		{op: "PutObjectLockConfiguration", method: put, level: b, query: "object-lock", run: putSetting},
		{op: "PutPublicAccessBlock", method: put, level: b, query: "publicAccessBlock", run: putSetting},
		{op: opCreateBucket, method: put, level: b, run: (*call).createBucket},

		{op: "DeleteObjects", method: post, level: b, query: "delete", run: (*call).deleteObjects},
		{op: "CreateBucketMetadataConfiguration", method: post, level: b, query: "metadataConfiguration"},
		{op: "CreateBucketMetadataTableConfiguration", method: post, level: b, query: "metadataTable"},
		{op: "EnforceCustomerKeys", method: post, level: b, query: "enforce-customer-keys", run: keyHandler((*keyregistry.Registry).Enforce)},
		{op: "ReactivateCustomerKey", method: post, level: b, query: "reactivate-customer-key", run: keyHandler((*keyregistry.Registry).Reactivate)},
		{op: "RegisterCustomerKey", method: post, level: b, query: "register-customer-key", run: keyHandler((*keyregistry.Registry).Register)},
		{op: "RemoveCustomerKey", method: post, level: b, query: "remove-customer-key", run: keyHandler((*keyregistry.Registry).Remove)},
		{op: "RetireCustomerKey", method: post, level: b, query: "retire-customer-key", run: keyHandler((*keyregistry.Registry).Retire)},
		{op: "PostObject", method: post, level: b, run: (*call).postObject, form: true},

		{op: "DeleteBucketAnalyticsConfiguration", method: del, level: b, query: "analytics"},
		{op: "DeleteBucketCors", method: del, level: b, query: "cors", run: deleteSetting},
		{op: "DeleteBucketEncryption", method: del, level: b, query: "encryption", run: deleteSetting},
		{op: "DeleteBucketIntelligentTieringConfiguration", method: del, level: b, query: "intelligent-tiering"},
		{op: "DeleteBucketInventoryConfiguration", method: del, level: b, query: "inventory"},
		{op: "DeleteBucketLifecycle", method: del, level: b, query: "lifecycle", run: deleteSetting},
		{op: "DeleteBucketMetadataConfiguration", method: del, level: b, query: "metadataConfiguration"},
		{op: "DeleteBucketMetadataTableConfiguration", method: del, level: b, query: "metadataTable"},
		{op: "DeleteBucketMetricsConfiguration", method: del, level: b, query: "metrics"},
		{op: "DeleteBucketOwnershipControls", method: del, level: b, query: "ownershipControls", run: deleteSetting},
		{op: "DeleteBucketPolicy", method: del, level: b, query: "policy", run: deleteSetting},
		{op: "DeleteBucketReplication", method: del, level: b, query: "replication", run: deleteSetting},
		{op: "DeleteBucketTagging", method: del, level: b, query: "tagging", run: deleteSetting},
		{op: "DeleteBucketWebsite", method: del, level: b, query: "website"},
		{op: "DeletePublicAccessBlock", method: del, level: b, query: "publicAccessBlock", run: deleteSetting},
		{op: "DeleteBucket", method: del, level: b, run: withBucket((*call).deleteBucket)},
	}
}

func objectRoutes() []route {
	o := levelObject
	return []route{
		{op: "GetObjectAcl", method: get, level: o, query: "acl", run: withBucket((*call).getObjectACL)},
		{op: "GetObjectAnnotation", method: get, level: o, query: "annotation", extraQuery: "annotationName"},
		{op: "ListObjectAnnotations", method: get, level: o, query: "annotation"},
		{op: "GetObjectAttributes", method: get, level: o, query: "attributes", run: (*call).getObjectAttributes},
		{op: "GetObjectLegalHold", method: get, level: o, query: "legal-hold", run: withBucket((*call).getObjectLegalHold)},
		{op: "GetObjectRetention", method: get, level: o, query: "retention", run: withBucket((*call).getObjectRetention)},
		{op: "GetObjectTagging", method: get, level: o, query: "tagging", run: (*call).getObjectTagging},
		{op: "GetObjectTorrent", method: get, level: o, query: "torrent"},
		{op: "GetPart", method: get, level: o, query: "part"},
		{op: "ListParts", method: get, level: o, query: "uploadId", run: withBucket((*call).listParts)},
		{op: "GetObject", method: get, level: o, run: (*call).serveObject},

		{op: "HeadObject", method: head, level: o, run: (*call).serveObject},

		{op: "PutObjectAcl", method: put, level: o, query: "acl", run: (*call).putObjectACL},
		{op: "PutObjectAnnotation", method: put, level: o, query: "annotation"},
		{op: "UpdateObjectEncryption", method: put, level: o, query: "encryption", run: (*call).updateObjectEncryption},
		{op: "PutObjectLegalHold", method: put, level: o, query: "legal-hold", run: (*call).putObjectLegalHold},
		{op: "RenameObject", method: put, level: o, query: "renameObject"},
		{op: "PutObjectRetention", method: put, level: o, query: "retention", run: (*call).putObjectRetention},
		{op: "PutObjectTagging", method: put, level: o, query: "tagging", run: (*call).putObjectTagging},
		{op: "UploadPartCopy", method: put, level: o, query: "uploadId", header: params.HeaderCopySource, run: withBucket((*call).uploadPartCopy)},
		// A request with partNumber but no uploadId must not be routed to PutObject and overwrite
		// the key.
		{op: "UploadPartCopy", method: put, level: o, query: "partNumber", header: params.HeaderCopySource, run: withBucket((*call).uploadPartCopy)},
		{op: "UploadPart", method: put, level: o, query: "uploadId", run: withBucket((*call).uploadPart)},
		{op: "UploadPart", method: put, level: o, query: "partNumber", run: withBucket((*call).uploadPart)},
		{op: "CopyObject", method: put, level: o, header: params.HeaderCopySource, run: withBucket((*call).copyObject)},
		{op: opPutObject, method: put, level: o, run: withBucket((*call).putObject)},

		{op: "RestoreObject", method: post, level: o, query: "restore"},
		{op: "SelectObjectContent", method: post, level: o, query: "select"},
		{op: "CreateMultipartUpload", method: post, level: o, query: "uploads", run: withBucket((*call).createUpload)},
		{op: "CompleteMultipartUpload", method: post, level: o, query: "uploadId", run: (*call).completeUpload},

		{op: "DeleteObjectTagging", method: del, level: o, query: "tagging", run: (*call).deleteObjectTagging},
		{op: "DeleteObjectAnnotation", method: del, level: o, query: "annotation"},
		{op: "AbortMultipartUpload", method: del, level: o, query: "uploadId", run: (*call).abortUpload},
		{op: "DeleteObject", method: del, level: o, run: (*call).deleteObject},
	}
}
