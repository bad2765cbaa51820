package notification

import (
	"slices"
	"strings"
)

// eventPrefix is the prefix that event names have in a configuration document. The names in
// delivered events do not have it.
const eventPrefix = "s3:"

// Event names, without the "s3:" prefix.
const (
	ObjectCreatedPut         = "ObjectCreated:Put"
	ObjectCreatedPost        = "ObjectCreated:Post"
	ObjectCreatedCopy        = "ObjectCreated:Copy"
	ObjectCreatedMultipart   = "ObjectCreated:CompleteMultipartUpload"
	ObjectRemovedDelete      = "ObjectRemoved:Delete"
	ObjectRemovedMarker      = "ObjectRemoved:DeleteMarkerCreated"
	ObjectTaggingPut         = "ObjectTagging:Put"
	ObjectTaggingDelete      = "ObjectTagging:Delete"
	ObjectACLPut             = "ObjectAcl:Put"
	LifecycleExpired         = "LifecycleExpiration:Delete"
	LifecycleMarker          = "LifecycleExpiration:DeleteMarkerCreated"
	ReplicationCompleted     = "Replication:OperationCompletedReplication" // as on MinIO
	ReplicationFailed        = "Replication:OperationFailedReplication"
	ObjectAccessedGet        = "ObjectAccessed:Get"
	ObjectAccessedHead       = "ObjectAccessed:Head"
	ObjectAccessedAttributes = "ObjectAccessed:Attributes"
)

// supportedEvents lists all events that a rule can subscribe to.
var supportedEvents = []string{
	ObjectCreatedPut, ObjectCreatedPost, ObjectCreatedCopy, ObjectCreatedMultipart, ObjectRemovedDelete, ObjectRemovedMarker,
	ObjectTaggingPut, ObjectTaggingDelete, ObjectACLPut, LifecycleExpired, LifecycleMarker, ReplicationCompleted, ReplicationFailed,
	ObjectAccessedGet, ObjectAccessedHead, ObjectAccessedAttributes,
}

// unsupportedEvents lists the AWS events that Holdfast never emits. Each key is a prefix of an
// event name, and the value explains why the event is not supported.
var unsupportedEvents = map[string]string{
	"ReducedRedundancyLostObject": "no storage class has reduced redundancy",
	"ObjectRestore:":              "there are no archive storage classes",
	"LifecycleTransition":         "objects never change storage class",
	"IntelligentTiering":          "objects never change storage class",
	"Replication:":                "replication has no time threshold",
	"ObjectAnnotation:":           "object annotations are not supported",
}

// parseWildcard returns the prefix shared by all event names that match a pattern such as
// "ObjectCreated:*". ok is false if pattern is not a valid S3 wildcard.
func parseWildcard(pattern string) (prefix string, ok bool) {
	prefix, all := strings.CutSuffix(pattern, "*")
	return prefix, all && strings.HasSuffix(prefix, ":") && prefix != eventPrefix
}

// expandEvent returns the supported events that match name. The name comes from a configuration
// document and may be a wildcard. If the name is unknown, the result is empty.
func expandEvent(name string) []string {
	event, ok := strings.CutPrefix(name, eventPrefix)
	if !ok {
		return nil
	}
	if family, ok := parseWildcard(event); ok {
		return slices.DeleteFunc(slices.Clone(supportedEvents), func(e string) bool { return !strings.HasPrefix(e, family) })
	}
	if slices.Contains(supportedEvents, event) {
		return []string{event}
	}
	return nil
}

// unsupportedReason returns the reason why Holdfast does not support the named AWS event. It
// returns "" if name is not an unsupported AWS event.
func unsupportedReason(name string) string {
	for prefix, reason := range unsupportedEvents {
		if strings.HasPrefix(name, eventPrefix+prefix) {
			return reason
		}
	}
	return ""
}
