package policy

import "strings"

// keySet is a bit set in which each bit represents a group of S3 condition keys. Global keys, which
// start with "aws:", are not included because they apply to every action.
type keySet uint32

const (
	keysAll         keySet = 1 << iota // supported by every action
	keysList                           // listing parameters
	keysACL                            // x-amz-acl and x-amz-grant-*
	keysVersion                        // the requested version
	keysExistingTag                    // the object's tags
	keysRequestTag                     // tags in the request
	keysPut                            // headers of write requests
	keysEncryption                     // encryption headers
	keysCopy                           // copy headers
	keysLock                           // retention and legal hold
	keysRetention                      // remaining retention days
	keysWrite                          // If-Match, If-None-Match
	keysCreation                       // whether the request is an upload or copy
	keysCreate                         // bucket creation
	keysOwnership
	keysInventory
	keysBucketTag
	keysOther // features that Holdfast lacks, such as access points and jobs
)

// s3Keys maps lower-case S3 condition keys to their groups. An entry that ends in a slash is a
// prefix, and is followed by a tag name in policies.
var s3Keys = map[string]keySet{
	"s3:authtype":             keysAll, // REST-HEADER, REST-QUERY-STRING or POST
	"s3:resourceaccount":      keysAll,
	"s3:signatureage":         keysAll, // age of a presigned URL in milliseconds
	"s3:signatureversion":     keysAll, // AWS4-HMAC-SHA256
	"s3:tlsversion":           keysAll, // 1.2, 1.3
	"s3:x-amz-content-sha256": keysAll,

	"s3:prefix":    keysList,
	"s3:delimiter": keysList,
	"s3:max-keys":  keysList,

	"s3:x-amz-acl":                keysACL,
	"s3:x-amz-grant-full-control": keysACL,
	"s3:x-amz-grant-read":         keysACL,
	"s3:x-amz-grant-read-acp":     keysACL,
	"s3:x-amz-grant-write":        keysACL,
	"s3:x-amz-grant-write-acp":    keysACL,

	"s3:versionid":            keysVersion,
	"s3:existingobjecttag/":   keysExistingTag,
	"s3:requestobjecttag/":    keysRequestTag,
	"s3:requestobjecttagkeys": keysRequestTag,
	"s3:buckettag/":           keysBucketTag,

	"s3:x-amz-storage-class":                             keysPut,
	"s3:x-amz-website-redirect-location":                 keysPut,
	"s3:objectcreationoperation":                         keysPut | keysCreation,
	"s3:x-amz-server-side-encryption":                    keysEncryption,
	"s3:x-amz-server-side-encryption-aws-kms-key-id":     keysEncryption,
	"s3:x-amz-server-side-encryption-customer-algorithm": keysEncryption,
	"s3:x-amz-copy-source":                               keysCopy,
	"s3:x-amz-metadata-directive":                        keysCopy,
	"s3:if-match":                                        keysWrite,
	"s3:if-none-match":                                   keysWrite,
	"s3:object-lock-mode":                                keysLock,
	"s3:object-lock-legal-hold":                          keysLock,
	"s3:object-lock-retain-until-date":                   keysLock,
	"s3:object-lock-remaining-retention-days":            keysLock | keysRetention,
	"s3:locationconstraint":                              keysCreate,
	"s3:x-amz-object-ownership":                          keysOwnership,
	"s3:inventoryaccessibleoptionalfields":               keysInventory,
	"s3:dataaccesspointaccount":                          keysAll,
	"s3:dataaccesspointarn":                              keysAll,
	"s3:accesspointnetworkorigin":                        keysAll,
	"s3:accessgrantsinstancearn":                         keysAll,
	"s3:accesspointtag/":                                 keysOther,
	"s3:destinationregion":                               keysOther,
	"s3:existingjoboperation":                            keysOther,
	"s3:existingjobpriority":                             keysOther,
	"s3:isreplicationpauserequest":                       keysOther,
	"s3:jobsuspendedcause":                               keysOther,
	"s3:requestjoboperation":                             keysOther,
	"s3:requestjobpriority":                              keysOther,
}

// SupportsConditionKey reports whether an action supports an S3 condition key. Both arguments are
// case-insensitive.
func SupportsConditionKey(action, key string) bool {
	key = strings.ToLower(key)
	groups, ok := s3Keys[key]
	if at := strings.IndexByte(key, '/'); !ok && at > 0 {
		groups = s3Keys[key[:at+1]]
	}
	if groups&keysAll != 0 {
		return true
	}
	for i := range s3Actions {
		if strings.EqualFold(s3Actions[i].name, action) {
			return s3Actions[i].keys&groups != 0
		}
	}
	return false
}
