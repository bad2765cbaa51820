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

// outcome is how the replication of a version went.
type outcome struct {
	status string
	rule   *replication.Rule
	code   string // of a failure: AWS's, or that of the other store
	reason string
	denied error // the *replication.Denial, if that is why the version failed
}

// SendAll brings the versions of events of a bucket to the other store, those of one key in order and some keys at the same time. It returns
// how many of the first have arrived. An error means that the store cannot take anything now. A version that it refuses gets the status FAILED.
// If all events were handled but the author of the rules was denied a version, the error is an
// outbox.ErrDenied.
func (p *Peer) SendAll(ctx context.Context, events []*metapb.Event) (int, error) {
	var (
		mu     sync.Mutex
		noted  []object.UpdateRequest
		denied error
	)
	n, err := outbox.InOrder(len(events), lanes, func(i int) string { return events[i].Key }, func(i int) error {
		var out outcome
		u, err := p.send(ctx, events[i], &out)
		mu.Lock()
		defer mu.Unlock()
		if u != nil {
			noted = append(noted, *u)
		}
		denied = cmp.Or(denied, out.denied)
		return err
	})
	if len(noted) > 0 {
		if err := p.engine.NoteReplicated(ctx, events[0].GetSource().GetBucket(), noted); err != nil && !kind.Is(err, kind.NoSuchBucket) {
			return 0, err // all comes again, and the other side recognises it
		}
	}
	if refused := new(client.Error); errors.As(err, &refused) && !errors.Is(err, client.ErrAway) {
		err = fmt.Errorf("%w: %w", outbox.ErrBucket, err)
	}
	if err == nil && denied != nil {
		err = fmt.Errorf("%w in bucket %s: %w", outbox.ErrDenied, events[0].GetSource().GetBucket(), denied)
	}
	return n, err
}

// send brings the version of an event to the other store. It returns the new status of the version, if that is still to be stored.
// It stores the result in out.
func (p *Peer) send(ctx context.Context, e *metapb.Event, out *outcome) (*object.UpdateRequest, error) {
	bucket, version := e.GetSource().GetBucket(), "null"
	if len(e.VersionId) > 0 {
		version = hex.EncodeToString(e.VersionId)
	}
	rules, err := p.rules(ctx, bucket)
	if err != nil {
		return nil, err
	}
	if rules.config == nil { // the version waits for nobody any more
		rules.config = new(replication.Config)
	}
	i, err := p.engine.Stat(ctx, bucket, e.Key, version)
	switch {
	case i.DeleteMarker:
	case kind.Is(err, kind.NoSuchVersion), kind.Is(err, kind.NoSuchKey), kind.Is(err, kind.NoSuchBucket):
		return nil, nil // it is gone, and deletions of versions are not replicated
	case err != nil:
		return nil, err
	}
	i.Bucket, i.Key = bucket, e.Key
	for _, r := range p.destinations(rules, &i, e.Name) {
		same, err := p.speaks(ctx, r.Destination.Name())
		if err != nil {
			return nil, err // it says nothing of the version
		}
		err = p.permit(ctx, &rules, &i, r.Destination.Name())
		switch {
		case err != nil:
		case changesAlone(r, &i, e.Name):
			err = p.bringChanges(ctx, r.Destination.Name(), same, &i, e.Name)
		default:
			err = p.bring(ctx, r.Destination.Name(), same, &i, version, e.Name)
			p.noteArrived(&i, e.Name, err)
		}
		err = failIfFarFuture(err, &i)
		code := failure(err)
		denial := new(replication.Denial)
		denied := errors.As(err, &denial)
		if denied {
			p.logDenial(bucket, denial)
		}
		switch {
		case errors.Is(err, errNotNewest):
		case denied && alreadyReplicated(&i, e.Name):
		case denied:
			*out = outcome{replication.Failed, r, code, err.Error(), err}
			p.mu.Lock()
			p.countFailed(bucket)
			p.mu.Unlock()
		case err == nil && out.status == "":
			*out = outcome{status: replication.Completed, rule: r}
		case code != "":
			*out = outcome{replication.Failed, r, code, err.Error(), out.denied}
			p.noteFailure(bucket, err)
		case err != nil:
			return nil, err
		}
	}
	return p.settle(ctx, &rules, &i, e, version, out)
}

// alreadyReplicated reports whether an event only repeats a replication that has completed.
func alreadyReplicated(i *object.Info, event string) bool {
	return i.Replication == replication.Completed && (event == eventExisting || event == eventPut || i.DeleteMarker)
}

// permit refuses what the rules may not do.
func (p *Peer) permit(ctx context.Context, rules *parsed, i *object.Info, to string) error {
	if p.rights.Reaches != nil {
		if err := p.rights.Reaches(rules.source.BucketOwner, to); err != nil {
			return err
		}
	}
	if p.rights.CheckAuthor != nil {
		if err := p.rights.CheckAuthor(ctx, rules.bucket, i, to); err != nil {
			return err
		}
	}
	if i.SSE.Method != seal.SSEKMS || rules.by == "" {
		return nil
	}
	may, err := p.rights.Decrypts(ctx, rules.by, i.SSE.KeyID)
	if err == nil && !may {
		err = &replication.Denial{Code: replication.ReadDenied, Reason: "the user that set the replication rules may not decrypt it (kms:Decrypt)"}
	}
	return err
}

// settle stores the status of a version if there are events about it, and returns it otherwise: many are stored together.
func (p *Peer) settle(ctx context.Context, rules *parsed, i *object.Info, e *metapb.Event, version string, out *outcome) (*object.UpdateRequest, error) {
	all := stores(*rules, i, e.Name)
	gets := slices.Contains(all, p.name)
	waits := i.Replication == replication.Pending || i.Replication == replication.Failed && gets
	reason := ""
	if out.code != "" {
		reason = headerText(out.code + ": " + out.reason)
	}
	switch {
	case i.Replication == replication.Replica, i.DeleteMarker && i.Replication == "":
		return nil, nil
	case !gets && len(all) > 0: // it waits for others, which have events of their own
		return nil, nil
	case out.status == "" && waits && gets && len(all) > 1: // other stores get it, and this one does not need it
		out.status = replication.Completed
	case out.status == "" && waits: // no store gets it
	case out.status == "", i.Replication == out.status && (out.status == replication.Completed || len(all) == 1 && i.ReplicationError == reason):
		return nil, nil
	}
	u := object.UpdateRequest{Bucket: i.Bucket, Key: i.Key, VersionID: version, Replication: out.status, Store: p.name, Stores: all}
	u.ReplicationError = reason
	if out.rule != nil && !i.DeleteMarker {
		u.Events = rules.outgoing(e, out)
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

// maxReason bounds the reason of a failure, in bytes.
const maxReason = 200

// headerText is a text as a header can have it.
func headerText(text string) string {
	text = strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, text)
	return text[:min(len(text), maxReason)]
}

// outgoing names who wants to know that a version has a new status.
func (r *parsed) outgoing(e *metapb.Event, out *outcome) *metapb.Outgoing {
	event := notification.ReplicationCompleted
	if out.status == replication.Failed {
		event = notification.ReplicationFailed
	}
	o := object.Outgoing(r.events, e.Key, event, "")
	if o == nil {
		return nil
	}
	operation := "OBJECT_PUT"
	if e.Name != eventPut && e.Name != eventExisting {
		operation = "OBJECT_UPDATE"
	}
	o.Source = proto.CloneOf(r.source)
	o.Source.Replicated = &metapb.Replicated{Rule: out.rule.ID, Destination: "arn:aws:s3:::" + out.rule.Destination.Name(), Operation: operation, Reason: out.code}
	return o
}

// never is why a version cannot be replicated at all.
type never struct{ code, reason string }

func (n *never) Error() string { return n.reason }

// failure is the code of an error that concerns one version and will not pass; "": it may pass.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/replication-failure-codes.html
func failure(err error) string {
	if n := new(never); errors.As(err, &n) {
		return n.code
	}
	if d := new(replication.Denial); errors.As(err, &d) {
		return d.Code
	}
	if e := new(client.Error); errors.As(err, &e) && !passing(e) {
		return cmp.Or(e.Code, "Status"+strconv.Itoa(e.Status))
	}
	return ""
}

// passing reports whether a refusal concerns the store, its bucket or the connection, and not the one object.
func passing(e *client.Error) bool {
	switch e.Code {
	case "IncompleteBody", "RequestTimeout", "OperationAborted", "InvalidBucketState",
		"AuthorizationHeaderMalformed", "ExpiredToken", "InvalidToken", "IllegalLocationConstraintException": // the target's settings are wrong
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

// logEvery is the time between two lines about versions that cannot be replicated: there may be as many as there are objects under SSE-C.
const logEvery = time.Minute

// noteFailure counts a version that the store can never take.
func (p *Peer) noteFailure(bucket string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.countFailed(bucket)
	if time.Since(p.logged) < logEvery {
		p.unsaid++
		return
	}
	p.log.Warn("a version cannot be replicated", "bucket", bucket, "target", p.name, "error", err, "others_since_last_message", p.unsaid)
	p.logged, p.unsaid = time.Now(), 0
}

// logDenial logs a denial at most once per logEvery for each bucket and reason, so that other
// failures cannot hide it. There are only a few distinct reasons.
func (p *Peer) logDenial(bucket string, d *replication.Denial) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if logged := p.count(bucket).denialLogged; time.Since(logged[d.Reason]) >= logEvery {
		logged[d.Reason] = time.Now()
		p.log.Warn("replication is denied", "bucket", bucket, "target", p.name, "error", d)
	}
}

// Failed is how many versions the store can never take, as far as this Peer has met them.
func (p *Peer) Failed() (n uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.counts {
		n += c.failed
	}
	return n
}
