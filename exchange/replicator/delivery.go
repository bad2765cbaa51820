package replicator

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"holdfast/bucket/notification"
	"holdfast/bucket/replication"
	"holdfast/cluster/outbox"
	"holdfast/exchange/client"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// outcome is the result of replicating a version.
type outcome struct {
	status string
	rule   *replication.Rule
	code   string // failure code defined by AWS or returned by the destination
	reason string
	denied error // the *replication.Denial that caused the failure, if any
	// deliveries holds the changes to object.Info.Deliveries.
	deliveries map[string]metapb.Delivery
}

// errPastFailure means that an event was not sent, because an earlier event failed while it was
// waiting for the limiter. SendAll returns the error of that earlier event.
var errPastFailure = errors.New("an earlier event has failed")

// SendAll replicates the versions referenced by the events of one bucket. Events for the same key
// are sent in order, and events for different keys are sent concurrently. SendAll returns the
// number of events that were handled, counting from the start of the slice.
//
// If the destination permanently rejects a version, the version gets the status FAILED and its
// event counts as handled. An error that wraps outbox.ErrDenied means that all events were handled,
// but the user who set the replication rules was denied access to a version. Any other error means
// that the destination cannot accept versions at the moment.
func (p *Peer) SendAll(ctx context.Context, events []*metapb.Event) (int, error) {
	var (
		mu      sync.Mutex
		updates []object.UpdateRequest
		denied  error
		failed  = len(events) // lowest index of a failed event
	)
	n, err := outbox.SendInKeyOrder(ctx, len(events), maxConcurrency, func(i int) string { return events[i].Key }, func(i int) error {
		return p.limiter.run(ctx, events[i], func() (sent bool, err error) {
			mu.Lock()
			pastFailure := failed < i
			mu.Unlock()
			if pastFailure {
				return false, errPastFailure
			}
			var out outcome
			u, err := p.replicateEvent(ctx, events[i], &out)
			mu.Lock()
			defer mu.Unlock()
			if u != nil {
				updates = append(updates, *u)
			}
			if err != nil {
				failed = min(failed, i)
			}
			denied = cmp.Or(denied, out.denied)
			return out.status == replication.Completed && out.rule != nil, err
		})
	})
	if len(updates) > 0 {
		if err := p.engine.RecordReplicationStatus(ctx, events[0].GetSource().GetBucket(), updates); err != nil && !kind.Is(err, kind.NoSuchBucket) {
			return 0, err // all events are redelivered, and the destination ignores duplicates
		}
	}
	if refused := new(client.Error); errors.As(err, &refused) && !errors.Is(err, client.ErrUnavailable) {
		err = fmt.Errorf("%w: %w", outbox.ErrBucketRejected, err)
	}
	if err == nil && denied != nil {
		err = fmt.Errorf("%w in bucket %s: %w", outbox.ErrDenied, events[0].GetSource().GetBucket(), denied)
	}
	return n, err
}

// replicateEvent replicates the version referenced by an event and stores the result in out. It
// returns a status update if the caller needs to persist one.
func (p *Peer) replicateEvent(ctx context.Context, event *metapb.Event, out *outcome) (*object.UpdateRequest, error) {
	bucket, version := event.GetSource().GetBucket(), "null"
	if len(event.VersionId) > 0 {
		version = hex.EncodeToString(event.VersionId)
	}
	rules, err := p.loadRules(ctx, bucket)
	if err != nil {
		return nil, err
	}
	if rules.config == nil { // the rules were removed, so the version is no longer pending
		rules.config = new(replication.Config)
	}
	info, err := p.engine.Stat(ctx, bucket, event.Key, version)
	switch {
	case info.DeleteMarker:
	case kind.Is(err, kind.NoSuchVersion), kind.Is(err, kind.NoSuchKey), kind.Is(err, kind.NoSuchBucket):
		return nil, nil // the version was deleted, and version deletions are not replicated
	case err != nil:
		return nil, err
	}
	info.Bucket, info.Key = bucket, event.Key
	// The rules and permissions depend on the encryption, so nothing is sent while it is unknown.
	encryptionErr := p.engine.ResolveEncryption(ctx, &info)
	if err := p.recordDeliveries(ctx, &info, version, rules.resolveUnknownDestinations(&info)); err != nil {
		return nil, err
	}
	deliveries := map[string]metapb.Delivery{}
	for _, r := range p.applicableRules(rules, &info, event.Name) {
		isHoldfast, err := p.supportsReplicaProtocol(ctx, r.Destination.BucketName())
		if err != nil {
			return deliveryUpdate(&info, version, deliveries), err // this error is not specific to the version
		}
		err = cmp.Or(encryptionErr, p.authorize(ctx, &rules, &info, r.Destination.BucketName()))
		destination := rules.destinationName(r)
		switch {
		case err != nil:
		case isReplicaUpdate(r, destination, &info, event.Name):
			err = p.updateSealed(ctx, r.Destination.BucketName(), destination, isHoldfast, &info, event.Name)
		case isMetadataOnly(r, &info, event.Name):
			err = p.replicateMetadata(ctx, r.Destination.BucketName(), isHoldfast, &info, event.Name)
		default:
			if err := p.announceTransfer(ctx, &rules, destination, isHoldfast, &info, version); err != nil {
				return deliveryUpdate(&info, version, deliveries), err
			}
			err = p.replicateVersion(ctx, r.Destination.BucketName(), isHoldfast, &info, version, event.Name)
			p.recordReplicated(&info, event.Name, err)
		}
		if err == nil && p.tracksDelivery(&info, isHoldfast) && info.Deliveries[destination] != metapb.Delivery_CURRENT {
			rules.addDelivery(deliveries, &info, destination, metapb.Delivery_CURRENT)
		}
		err = classifySourceError(classifyFutureDateError(err, &info), &info)
		code := failureCode(err)
		denial := new(replication.Denial)
		denied := errors.As(err, &denial)
		if denied {
			p.logDenial(bucket, denial)
		}
		switch {
		case errors.Is(err, errNotNewest), errors.Is(err, errNoReplica):
		case denied && alreadyReplicated(&info, event.Name):
		case denied:
			*out = outcome{status: replication.Failed, rule: r, code: code, reason: err.Error(), denied: err}
			p.mu.Lock()
			p.incrementFailures(bucket)
			p.mu.Unlock()
		case err == nil && out.status == "":
			*out = outcome{status: replication.Completed, rule: r}
		case code != "":
			*out = outcome{status: replication.Failed, rule: r, code: code, reason: err.Error(), denied: out.denied}
			p.recordFailure(bucket, err)
		case err != nil:
			return deliveryUpdate(&info, version, deliveries), err
		}
	}
	out.deliveries = deliveries
	return p.recordOutcome(ctx, &rules, &info, event, version, out)
}

// alreadyReplicated reports whether the version has already been replicated and the event carries
// no new change.
func alreadyReplicated(info *object.Info, event string) bool {
	return info.Replication == replication.Completed && (event == eventExisting || event == eventPut || info.DeleteMarker)
}

// authorize checks that the version may be replicated to destBucket. Both the bucket owner and the
// user who set the replication rules must have permission.
func (p *Peer) authorize(ctx context.Context, rules *bucketRules, info *object.Info, destBucket string) error {
	if p.permissions.CheckDestination != nil {
		if err := p.permissions.CheckDestination(rules.eventSource.BucketOwner, destBucket); err != nil {
			return err
		}
	}
	if p.permissions.CheckAuthor != nil {
		if err := p.permissions.CheckAuthor(ctx, rules.bucket, info, destBucket); err != nil {
			return err
		}
	}
	if info.SSE.Method != seal.SSEKMS || rules.kmsPrincipal == "" {
		return nil
	}
	allowed, err := p.permissions.CanDecrypt(ctx, rules.kmsPrincipal, info.SSE.KeyID)
	if err == nil && !allowed {
		err = &replication.Denial{Code: replication.ReadDenied, Reason: "the user who set the replication rules is not allowed to decrypt the object (kms:Decrypt)"}
	}
	return err
}

// recordOutcome determines the new replication status of a version. If the status change triggers
// event notifications, recordOutcome stores it immediately. Otherwise it returns the update, which
// the caller can store in a batch.
func (p *Peer) recordOutcome(ctx context.Context, rules *bucketRules, info *object.Info, event *metapb.Event, version string, out *outcome) (*object.UpdateRequest, error) {
	targets := versionTargets(*rules, info, event.Name)
	isTarget := slices.Contains(targets, p.name)
	pending := info.Replication == replication.Pending || info.Replication == replication.Failed && isTarget
	reason := ""
	if out.code != "" {
		reason = sanitizeHeaderValue(out.code + ": " + strings.TrimPrefix(out.reason, out.code+": "))
	}
	switch {
	case info.Replication == replication.Replica, info.DeleteMarker && info.Replication == "":
		return nil, nil
	case !isTarget && len(targets) > 0: // the version is pending for other targets, which have their own events
		return nil, nil
	case out.status == "" && pending && isTarget && len(targets) > 1: // only other targets need this version
		out.status = replication.Completed
	case out.status == "" && pending: // no target needs the version, so clear its status
	case out.status == "", info.Replication == out.status && (out.status == replication.Completed || len(targets) == 1 && info.ReplicationError == reason):
		return deliveryUpdate(info, version, out.deliveries), nil
	}
	u := object.UpdateRequest{Bucket: info.Bucket, Key: info.Key, VersionID: version, Replication: out.status, Store: p.name, Stores: targets}
	u.ReplicationError, u.Deliveries = reason, out.deliveries
	if info.Sealed && p.engine.SupportsCiphertext() {
		u.IfRewrappedMs = &info.RewrappedMs
	}
	if out.rule != nil && !info.DeleteMarker {
		u.Events = rules.statusNotification(event, out)
	}
	if u.Events == nil {
		return &u, nil
	}
	_, err := p.engine.Update(ctx, u)
	if kind.Is(err, kind.NoSuchVersion) || kind.Is(err, kind.NoSuchKey) {
		return nil, nil
	}
	return nil, err
}

// maxReasonLength is the maximum length of a failure reason in bytes.
const maxReasonLength = 200

// sanitizeHeaderValue makes text safe for use in an HTTP header. It replaces all characters other
// than printable ASCII, and truncates the result to maxReasonLength bytes.
func sanitizeHeaderValue(text string) string {
	text = strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, text)
	return text[:min(len(text), maxReasonLength)]
}

// statusNotification returns the event notification for a change of replication status, or nil if
// no notification rule of the bucket matches.
func (br *bucketRules) statusNotification(e *metapb.Event, out *outcome) *metapb.Outgoing {
	event := notification.ReplicationCompleted
	if out.status == replication.Failed {
		event = notification.ReplicationFailed
	}
	o := object.MatchEventRules(br.events, e.Key, event, "")
	if o == nil {
		return nil
	}
	operation := "OBJECT_PUT"
	if e.Name != eventPut && e.Name != eventExisting {
		operation = "OBJECT_UPDATE"
	}
	o.Source = proto.CloneOf(br.eventSource)
	o.Source.Replicated = &metapb.Replicated{Rule: out.rule.ID, Destination: "arn:aws:s3:::" + out.rule.Destination.BucketName(), Operation: operation, Reason: out.code}
	return o
}

// permanentError reports that a version can never be replicated.
type permanentError struct{ code, reason string }

func (e *permanentError) Error() string { return e.reason }

// failureCode returns the S3 replication failure code if err is permanent and affects only one
// version. It returns "" if the error may be transient. See
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/replication-failure-codes.html
func failureCode(err error) string {
	if n := new(permanentError); errors.As(err, &n) {
		return n.code
	}
	if d := new(replication.Denial); errors.As(err, &d) {
		return d.Code
	}
	if e := new(client.Error); errors.As(err, &e) && !isRetryable(e) {
		return cmp.Or(e.Code, "Status"+strconv.Itoa(e.Status))
	}
	return ""
}

// isRetryable reports whether a request should be retried after e. This is the case if the error
// concerns the store, the bucket or the connection, rather than a single object.
func isRetryable(e *client.Error) bool {
	switch e.Code {
	case "IncompleteBody", "RequestTimeout", "OperationAborted", "InvalidBucketState",
		// These codes mean that the target is misconfigured.
		"AuthorizationHeaderMalformed", "ExpiredToken", "InvalidToken", "IllegalLocationConstraintException":
		return true
	}
	switch e.Status {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusRequestTimeout:
		return true
	case http.StatusNotImplemented:
		return false
	}
	return e.Status < http.StatusBadRequest || e.Status >= http.StatusInternalServerError
}

// logInterval is the minimum interval between log messages about permanent failures. There can be
// many such failures, because SSE-C objects are not replicated by default.
const logInterval = time.Minute

// recordFailure counts a permanent failure and logs it, at most once per logInterval.
func (p *Peer) recordFailure(bucket string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.incrementFailures(bucket)
	if time.Since(p.lastFailureLog) < logInterval {
		p.suppressedLogs++
		return
	}
	p.log.Warn("cannot replicate version", "bucket", bucket, "target", p.name, "error", err, "others_since_last_message", p.suppressedLogs)
	p.lastFailureLog, p.suppressedLogs = time.Now(), 0
}

// logDenial logs that permission to replicate was denied, at most once per logInterval for each
// bucket and reason. Denials have their own rate limit, so that other failures cannot crowd them
// out of the log. The log volume stays low because there are only a few distinct reasons.
func (p *Peer) logDenial(bucket string, denial *replication.Denial) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if logged := p.statsFor(bucket).denialLogged; time.Since(logged[denial.Reason]) >= logInterval {
		logged[denial.Reason] = time.Now()
		p.log.Warn("replication is denied", "bucket", bucket, "target", p.name, "error", denial)
	}
}

// FailureCount returns the number of permanent failures since the Peer was created.
func (p *Peer) FailureCount() (n uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.stats {
		n += c.failed
	}
	return n
}
