package targets

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"time"

	"holdfast/proto/metapb"
)

// message is an encoded payload for a target.
type message struct {
	key  string // bucket/key; messages with the same key are delivered in order
	body []byte
}

// eventRecord is an S3 event record in AWS's format, version 2.1. The fields are in the order of
// the AWS documentation.
type eventRecord struct {
	EventVersion string                `json:"eventVersion"`
	EventSource  string                `json:"eventSource"`
	AWSRegion    string                `json:"awsRegion"`
	EventTime    string                `json:"eventTime"`
	EventName    string                `json:"eventName"`
	UserIdentity identity              `json:"userIdentity"`
	Request      requestParameters     `json:"requestParameters"`
	Response     responseElements      `json:"responseElements"`
	S3           s3Entity              `json:"s3"`
	Replication  *replicationEventData `json:"replicationEventData,omitempty"`
}

type replicationEventData struct {
	RuleID      string `json:"replicationRuleId"`
	Destination string `json:"destinationBucket"`
	Operation   string `json:"s3Operation"`
	RequestTime string `json:"requestTime"`
	Reason      string `json:"failureReason,omitempty"`
}

type requestParameters struct {
	PrincipalID string `json:"principalId,omitempty"` // this field and Region are used only in MinIO's format
	Region      string `json:"region,omitempty"`
	SourceIP    string `json:"sourceIPAddress"`
}

type responseElements struct {
	RequestID string `json:"x-amz-request-id"`
	HostID    string `json:"x-amz-id-2"`
}

type identity struct {
	PrincipalID string `json:"principalId"`
}

type s3Entity struct {
	SchemaVersion   string `json:"s3SchemaVersion"`
	ConfigurationID string `json:"configurationId"`
	Bucket          struct {
		Name          string   `json:"name"`
		OwnerIdentity identity `json:"ownerIdentity"`
		ARN           string   `json:"arn"`
	} `json:"bucket"`
	Object objectEntity `json:"object"`
}

type objectEntity struct {
	Key         string `json:"key"`
	Size        *int64 `json:"size,omitempty"`
	ETag        string `json:"eTag,omitempty"`
	ContentType string `json:"contentType,omitempty"` // MinIO's format only
	VersionID   string `json:"versionId,omitempty"`
	Sequencer   string `json:"sequencer"`
}

// timeFormat is AWS's timestamp format, which always has three fractional digits.
const timeFormat = "2006-01-02T15:04:05.000Z"

// newEventRecord converts an event to AWS's record format.
func newEventRecord(e *metapb.Event) eventRecord {
	src := e.GetSource()
	r := eventRecord{
		EventVersion: "2.1", EventSource: "aws:s3", AWSRegion: src.GetRegion(), EventTime: time.UnixMilli(e.TimeMs).UTC().Format(timeFormat), EventName: e.Name,
		UserIdentity: identity{src.GetPrincipal()},
		Request:      requestParameters{SourceIP: src.GetSourceIp()},
		Response:     responseElements{src.GetRequestId(), src.GetHostId()},
	}
	if d := src.GetReplicated(); d != nil {
		r.EventVersion, r.Replication = "2.2", &replicationEventData{d.Rule, d.Destination, d.Operation, r.EventTime, d.Reason}
	}
	r.S3.SchemaVersion, r.S3.ConfigurationID = "1.0", e.Rule
	r.S3.Bucket.Name, r.S3.Bucket.OwnerIdentity.PrincipalID, r.S3.Bucket.ARN = src.GetBucket(), src.GetBucketOwner(), "arn:aws:s3:::"+src.GetBucket()
	o := &r.S3.Object
	// Consumers order the events for an object by comparing their Sequencer fields as strings. The
	// value does not change when an event is redelivered.
	o.Key, o.Sequencer = strings.ReplaceAll(url.QueryEscape(e.Key), "%2F", "/"), fmt.Sprintf("%016X", e.Sequence)
	if len(e.VersionId) > 0 {
		o.VersionID = hex.EncodeToString(e.VersionId)
	}
	if e.Etag != "" { // a deletion has no size or ETag
		size := int64(e.Size)
		o.Size, o.ETag = &size, e.Etag
	}
	return r
}

// minioEnvelope is the envelope in which MinIO wraps a record.
type minioEnvelope struct {
	EventName string
	Key       string
	Records   []eventRecord
}

// minioRedisEntry is the entry that MinIO appends to a Redis list.
type minioRedisEntry struct {
	Event     []eventRecord
	EventTime string
}

// encodeEvents encodes events in the target's format. MinIO's format allows only one event per
// message.
func encodeEvents(target *Target, events []*metapb.Event) ([]byte, error) {
	records := make([]eventRecord, len(events))
	for i, e := range events {
		records[i] = newEventRecord(e)
	}
	if target.Format != FormatMinIO {
		return json.Marshal(struct{ Records []eventRecord }{records})
	}
	e, r := events[0], &records[0]
	r.EventVersion, r.EventSource, r.EventName = "2.0", "minio:s3", "s3:"+e.Name
	r.S3.Object.ContentType, r.S3.Object.Key = e.ContentType, url.QueryEscape(e.Key) // MinIO also escapes slashes
	r.Request.PrincipalID, r.Request.Region = e.GetSource().GetPrincipal(), e.GetSource().GetRegion()
	if target.Kind == Redis {
		return json.Marshal([]minioRedisEntry{{records, r.EventTime}})
	}
	return json.Marshal(minioEnvelope{EventName: r.EventName, Key: e.GetSource().GetBucket() + "/" + e.Key, Records: records})
}

// newTestMessage returns the s3:TestEvent message that AWS sends to a new target.
func newTestMessage(src *metapb.EventSource, now time.Time) (message, error) {
	body, err := json.Marshal(struct {
		Service, Event, Time, Bucket string
		RequestID                    string `json:"RequestId"`
		HostID                       string `json:"HostId"`
	}{"Amazon S3", "s3:TestEvent", now.UTC().Format(timeFormat), src.GetBucket(), src.GetRequestId(), src.GetHostId()})
	return message{key: src.GetBucket(), body: body}, err
}
