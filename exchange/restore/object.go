package restore

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"holdfast/exchange/client"
	"holdfast/seal"
)

var (
	errUnknown  = errors.New("versioning was not enabled at the time, so the object's earlier content is unknown; left unchanged")
	errSealed   = errors.New("the object is encrypted with a customer-provided key (SSE-C); provide the key to restore it")
	errInClear  = errors.New("the object is encrypted with a customer-provided key (SSE-C), which requires TLS; use an https endpoint")
	errExpired  = errors.New("a lifecycle rule may have deleted the version from that time; left unchanged")
	errMeantime = errors.New("the object was modified during the restore; run the command again")
)

// action is the step needed to restore an object.
type deed int

const (
	nothing deed = iota
	compare      // the data is the same; restore only if the metadata differs
	bring        // copy the old version
	uncover      // remove the delete markers above the old version
	hide         // the object did not exist, so add a delete marker
	unknown      // versioning was not enabled
	expired      // the old version may have expired
)

// chooseAction compares the newest version of an object with the one that was current at the
// restore time. It returns the index of that version, or -1 if there is none, and the action to
// take.
func (r *run) decide(versions []client.Version) (at int, what deed) {
	now := &versions[0]
	at = slices.IndexFunc(versions, func(v client.Version) bool { return !v.Modified.Truncate(time.Second).After(r.cfg.To) })
	later := versions
	if at >= 0 {
		later = versions[:at]
	}
	oldest := versions[len(versions)-1].Modified
	switch {
	case at == 0:
		return at, nothing
	// a null version may have overwritten the wanted one
	case slices.ContainsFunc(later, func(v client.Version) bool { return v.ID == client.NullVersion }):
		return at, unknown
	case at < 0 && r.expires > 0 && oldest.Add(r.expires).Before(r.cfg.Now()):
		return at, expired
	case now.Marker && (at < 0 || versions[at].Marker):
		return at, nothing
	case at < 0 || versions[at].Marker:
		return at, hide
	case !now.Marker && now.ETag == versions[at].ETag && now.Size == versions[at].Size:
		return at, compare
	}
	return at, bring
}

const aMayBeOlder = "a lifecycle rule may have deleted the version from that time, so an earlier version was used"

// mayHaveExpiredGap reports whether a lifecycle rule with a tag or size filter may have deleted a
// version between versions[at] and its successor. A rule without such a filter would have deleted
// versions[at] as well.
func (r *run) mayBeOlder(versions []client.Version, at int) bool {
	return at > 0 && r.spares > 0 && versions[at-1].Modified.Add(r.spares).Before(r.cfg.Now())
}

func (r *run) object(ctx context.Context, versions []client.Version) {
	now := &versions[0]
	at, what := r.decide(versions)
	var err error
	switch what {
	case unknown:
		err = errUnknown
	case expired:
		err = errExpired
	case compare, bring:
		what, err = r.back(ctx, versions[:at+1], what)
	case hide:
		if !r.cfg.DryRun && !r.cfg.KeepNew {
			err = r.hide(ctx, now)
		}
	}
	if !errors.Is(err, client.ErrAway) {
		r.stuck.Store(0)
	} else if r.stuck.Add(1) >= maxStuck { // stop, because every other object would time out too
		r.stop(err)
	}
	switch {
	case ctx.Err() != nil: // the outcome is unknown
	case err != nil:
		r.failed(now.Key, err)
	case what == bring || what == uncover:
		r.note(func(n *Report) {
			n.Restored++
			n.Bytes += versions[at].Size
			if what == uncover {
				n.remark(now.Key, "the object cannot be copied, so its delete marker is removed permanently; a later restore will not delete it again")
			}
			if r.mayBeOlder(versions, at) {
				n.remark(now.Key, aMayBeOlder)
			}
		})
	case what == hide && r.cfg.KeepNew:
		r.note(func(n *Report) { n.Kept++ })
	case what == hide:
		r.note(func(n *Report) {
			if n.Deleted++; r.mayBeOlder(versions, at) {
				n.remark(now.Key, aMayBeOlder)
			}
		})
	default:
		r.note(func(n *Report) { n.Unchanged++ })
	}
}

// restoreVersion makes the last (oldest) of versions current again, unless it equals the newest. It
// returns the action taken.
func (r *run) back(ctx context.Context, versions []client.Version, what deed) (deed, error) {
	now, then := &versions[0], &versions[len(versions)-1]
	source, err := r.describe(ctx, then.Key, then.ID, what == compare)
	if err == nil && what == compare {
		current, err := r.describe(ctx, now.Key, now.ID, true)
		switch {
		case err == nil && maps.EqualFunc(source.header, current.header, slices.Equal):
			return nothing, nil
		case err != nil && !errors.Is(err, errSealed): // a version with an unknown SSE-C key is necessarily different
			return what, err
		}
	}
	if err == nil && !r.cfg.DryRun {
		err = r.bring(ctx, now, then, source)
	}
	// A version that cannot be copied, because of a missing key or its size, can still be restored
	// if all newer versions are delete markers.
	later := versions[:len(versions)-1]
	if !errors.Is(err, errSealed) && !client.IsCode(err, "EntityTooLarge") || slices.ContainsFunc(later, func(v client.Version) bool { return !v.Marker }) {
		return bring, err
	}
	if r.cfg.DryRun {
		return uncover, nil
	}
	return uncover, r.undelete(ctx, later)
}

// versionInfo holds the result of HeadObject for a version.
type described struct {
	header   http.Header // attributes that distinguish versions with the same data
	kept     http.Header // attributes that a copy must request explicitly
	version  string
	customer *seal.CustomerKey
}

const (
	headerSSE = "X-Amz-Server-Side-Encryption"
	metadata  = "X-Amz-Meta-"
)

// comparedHeaders lists the headers, other than user metadata, that distinguish versions with the
// same data. Server-side encryption and storage class are excluded, because a copy may have to
// differ in them.
var belongs = []string{
	"Cache-Control", "Content-Disposition", "Content-Encoding", "Content-Language", "Content-Type", "Expires", headerSSE + "-Customer-Key-Md5",
}

// uncopiedHeaders lists the headers that CopyObject does not preserve automatically.
var asked = []string{"X-Amz-Storage-Class", headerSSE, headerSSE + "-Aws-Kms-Key-Id", headerSSE + "-Bucket-Key-Enabled"}

// describeVersion reads the attributes of a version, optionally including its tags. It tries
// without an SSE-C key first and then with each configured key.
func (r *run) describe(ctx context.Context, key, version string, tags bool) (*described, error) {
	d, err := r.head(ctx, key, version, nil)
	var refused *client.Error
	if errors.As(err, &refused) && refused.Status == http.StatusBadRequest {
		err = errSealed
		for _, k := range r.cfg.Customer {
			if d, err = r.head(ctx, key, version, k); !errors.As(err, &refused) || refused.Status != http.StatusForbidden {
				break
			}
			err = errSealed
		}
	}
	if err != nil || !tags {
		return d, err
	}
	return d, r.ask(ctx, func(c *client.Client) error {
		text, err := c.Document(ctx, http.MethodGet, r.cfg.Bucket, key, url.Values{"tagging": {""}, "versionId": {version}}, nil)
		d.header["Tags"] = []string{string(text)}
		return err
	})
}

func (r *run) head(ctx context.Context, key, version string, k *seal.CustomerKey) (*described, error) {
	d := &described{header: http.Header{}, kept: http.Header{}, customer: k}
	query := url.Values{}
	if version != "" {
		query.Set("versionId", version)
	}
	return d, r.ask(ctx, func(c *client.Client) error {
		h := http.Header{}
		if err := forward(c, k, h, headerSSE); err != nil {
			return err
		}
		res, err := c.Ask(ctx, http.MethodHead, r.cfg.Bucket, key, query, h, nil)
		if err != nil {
			return err
		}
		for name, values := range res.Header {
			if strings.HasPrefix(name, metadata) || slices.Contains(belongs, name) {
				d.header[name] = values
			}
		}
		for _, name := range asked {
			if value := res.Header.Get(name); value != "" {
				d.kept.Set(name, value)
			}
		}
		if d.kept.Get(headerSSE) == "aws:kms" && d.kept.Get(headerSSE+"-Bucket-Key-Enabled") == "" {
			d.kept.Set(headerSSE+"-Bucket-Key-Enabled", "false") // otherwise the bucket default would apply
		}
		d.version = res.Header.Get("X-Amz-Version-Id")
		d.header["Etag"] = []string{strings.Trim(res.Header.Get("Etag"), `"`)}
		return res.Body.Close()
	})
}

// setCustomerKeyHeaders sets the three SSE-C headers for k. It does nothing if k is nil.
func forward(c *client.Client, k *seal.CustomerKey, h http.Header, prefix string) error {
	if k == nil {
		return nil
	}
	if !c.Secure() {
		return errInClear
	}
	return k.Forward(func(algorithm, key, keyMD5 string) {
		h.Set(prefix+"-Customer-Algorithm", algorithm)
		h.Set(prefix+"-Customer-Key", key)
		h.Set(prefix+"-Customer-Key-Md5", keyMD5)
	})
}

// copyVersion makes an old version current by copying it, provided that the object has not changed
// since it was listed.
func (r *run) bring(ctx context.Context, now, then *client.Version, source *described) error {
	made := ""
	err := r.ask(ctx, func(c *client.Client) (err error) {
		h := source.kept.Clone()
		for _, prefix := range []string{headerSSE, "X-Amz-Copy-Source-Server-Side-Encryption"} {
			if err := forward(c, source.customer, h, prefix); err != nil {
				return err
			}
		}
		if now.Marker {
			h.Set("If-None-Match", "*")
		} else {
			h.Set("If-Match", `"`+now.ETag+`"`)
		}
		made, err = c.Copy(ctx, r.cfg.Bucket, now.Key, then, h)
		return err
	})
	if !overtaken(err) && (err != nil || made != "") {
		return r.made(made, err)
	}
	// Check the current version. Either another client changed the object, or an earlier attempt
	// succeeded and its response was lost, or the response to a long copy started before the
	// version ID was known.
	current, headErr := r.head(ctx, now.Key, "", source.customer)
	if err == nil && headErr == nil {
		return r.made(current.version, nil)
	}
	err = headErr
	delete(source.header, "Tags")
	if err != nil || !maps.EqualFunc(current.header, source.header, slices.Equal) {
		return errMeantime
	}
	return nil
}

// addDeleteMarker deletes an object while keeping its versions, provided that it has not changed
// since it was listed.
func (r *run) hide(ctx context.Context, now *client.Version) error {
	marker, err := r.remove(ctx, now.Key, nil, http.Header{"If-Match": {`"` + now.ETag + `"`}})
	if !overtaken(err) {
		return r.made(marker, err)
	}
	var refused *client.Error
	if _, err = r.head(ctx, now.Key, "", nil); !errors.As(err, &refused) || refused.Status != http.StatusNotFound {
		return errMeantime
	}
	return nil
}

// removeDeleteMarkers permanently deletes the given delete markers.
func (r *run) undelete(ctx context.Context, markers []client.Version) error {
	for _, m := range slices.Backward(markers) { // newest last, so that the object stays deleted until the end
		removed, err := r.remove(ctx, m.Key, url.Values{"versionId": {m.ID}}, nil)
		if err = r.made(removed, err); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) remove(ctx context.Context, key string, query url.Values, h http.Header) (version string, err error) {
	return version, r.ask(ctx, func(c *client.Client) error {
		res, err := c.Ask(ctx, http.MethodDelete, r.cfg.Bucket, key, query, h, nil)
		if err != nil {
			return err
		}
		version = res.Header.Get("X-Amz-Version-Id")
		return res.Body.Close()
	})
}

// isPreconditionFailure reports whether a conditional request failed because the object changed.
func overtaken(err error) bool {
	var refused *client.Error
	return errors.As(err, &refused) && (refused.Status == http.StatusPreconditionFailed || refused.Status == http.StatusNotFound || refused.Status == http.StatusConflict)
}
