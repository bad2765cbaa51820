package restore

import (
	"context"
	"errors"
	"fmt"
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
	errUnversioned         = errors.New("skipped: versioning was not enabled at the requested time")
	errCustomerKeyRequired = errors.New("the object is encrypted with a customer-provided key (SSE-C); provide the key to restore it")
	errKeyRequiresTLS      = errors.New("the object is encrypted with a customer-provided key (SSE-C), which requires TLS; use an https endpoint")
	errExpired             = errors.New("skipped: a lifecycle rule may have deleted the version to restore")
	errConcurrentChange    = errors.New("the object was modified during the restore; run the command again")
)

// action is the step needed to restore an object.
type action int

const (
	actionNone            action = iota
	actionCompare                // the data is the same; restore only if the metadata differs
	actionCopy                   // copy the old version
	actionRekey                  // copy the old version under another SSE-C key
	actionUndelete               // remove the delete markers that are newer than the old version
	actionDelete                 // the object did not exist, so add a delete marker
	actionSkipUnversioned        // versioning was not enabled
	actionSkipExpired            // the old version may have expired
)

// chooseAction decides how to restore an object, by comparing its newest version with the version
// that was current at the restore time. It returns the index of the version that was current then,
// or -1 if there is none, and the action to take.
func (r *restorer) chooseAction(versions []client.Version) (index int, act action) {
	now := &versions[0]
	index = slices.IndexFunc(versions, func(v client.Version) bool { return !v.Modified.Truncate(time.Second).After(r.cfg.RestoreTime) })
	later := versions
	if index >= 0 {
		later = versions[:index]
	}
	switch {
	case index == 0:
		return index, actionNone
	// A later null version may have overwritten the version to restore.
	case slices.ContainsFunc(later, func(v client.Version) bool { return v.ID == client.NullVersion }):
		return index, actionSkipUnversioned
	case index < 0 && r.mayHaveExpired(&versions[len(versions)-1], false):
		return index, actionSkipExpired
	case now.Marker && (index < 0 || versions[index].Marker):
		return index, actionNone
	case index < 0 || versions[index].Marker:
		return index, actionDelete
	case !now.Marker && now.ETag == versions[index].ETag && now.Size == versions[index].Size:
		return index, actionCompare
	}
	return index, actionCopy
}

const olderVersionNote = "a lifecycle rule may have deleted the version from that time, so an earlier version was used"

// mayHaveExpiredVersion reports whether a lifecycle rule may have deleted a version that was
// written between versions[index] and the next newer version. Only rules with a tag or size filter
// are considered, because any other rule would have deleted versions[index] as well.
func (r *restorer) mayHaveExpiredVersion(versions []client.Version, index int) bool {
	return index > 0 && r.mayHaveExpired(&versions[index-1], true)
}

func (r *restorer) restoreObject(ctx context.Context, versions []client.Version) {
	now := &versions[0]
	at, act := r.chooseAction(versions)
	var err error
	switch act {
	case actionSkipUnversioned:
		err = errUnversioned
	case actionSkipExpired:
		err = errExpired
	case actionCompare, actionCopy:
		act, err = r.restoreVersion(ctx, versions[:at+1], act)
	case actionDelete:
		if !r.cfg.DryRun && !r.cfg.KeepNew {
			err = r.addDeleteMarker(ctx, now)
		}
	}
	if !errors.Is(err, client.ErrUnavailable) {
		r.consecutiveTimeouts.Store(0)
	} else if r.consecutiveTimeouts.Add(1) >= maxConsecutiveTimeouts { // stop, because every other object would time out too
		r.stop(err)
	}
	switch {
	case ctx.Err() != nil: // the outcome is unknown
	case err != nil:
		r.recordFailure(now.Key, err)
	case act == actionCopy || act == actionRekey || act == actionUndelete:
		r.recordObject(func(n *Report) {
			n.Restored++
			n.Bytes += versions[at].Size
			if act == actionRekey {
				n.addNote(now.Key, fmt.Sprintf("its SSE-C key cannot be used for writes, so the restored version has the key %q", r.keys.substituteName))
			}
			if act == actionUndelete {
				n.addNote(now.Key, "the object cannot be copied, so its delete marker is removed permanently; a later restore will not delete it again")
			}
			if r.mayHaveExpiredVersion(versions, at) {
				n.addNote(now.Key, olderVersionNote)
			}
		})
	case act == actionDelete && r.cfg.KeepNew:
		r.recordObject(func(n *Report) { n.Kept++ })
	case act == actionDelete:
		r.recordObject(func(n *Report) {
			if n.Deleted++; r.mayHaveExpiredVersion(versions, at) {
				n.addNote(now.Key, olderVersionNote)
			}
		})
	default:
		r.recordObject(func(n *Report) { n.Unchanged++ })
	}
}

// restoreVersion restores the oldest of the given versions, which is the last element, and returns
// the action that it took. It does nothing if the current version is already identical to that
// version.
func (r *restorer) restoreVersion(ctx context.Context, versions []client.Version, act action) (action, error) {
	now, then := &versions[0], &versions[len(versions)-1]
	source, err := r.describeVersion(ctx, then.Key, then.ID, act == actionCompare)
	var copyKey *seal.CustomerKey
	described := err == nil
	if described {
		copyKey, err = r.keys.forCopy(source.customerKey)
	}
	if described && act == actionCompare {
		current, err := r.describeVersion(ctx, now.Key, now.ID, true)
		switch {
		case err == nil && maps.EqualFunc(source.header, current.header, slices.Equal) &&
			(current.customerKey == source.customerKey || copyKey != nil && current.customerKey == copyKey):
			return actionNone, nil
		case err != nil && !errors.Is(err, errCustomerKeyRequired): // a version with an unknown SSE-C key is necessarily different
			return act, err
		}
	}
	if err == nil && !r.cfg.DryRun {
		err = r.copyVersion(ctx, now, then, source, copyKey)
	}
	if err == nil && copyKey != source.customerKey {
		return actionRekey, nil
	}
	// The version cannot be copied if no SSE-C key is available or the object is too large. If all
	// newer versions are delete markers, removing them still restores the version.
	later := versions[:len(versions)-1]
	cannotCopy := errors.Is(err, errCustomerKeyRequired) || errors.Is(err, errKeyRejected) || client.IsCode(err, "EntityTooLarge")
	if !cannotCopy || slices.ContainsFunc(later, func(v client.Version) bool { return !v.Marker }) {
		return actionCopy, err
	}
	if r.cfg.DryRun {
		return actionUndelete, nil
	}
	return actionUndelete, r.removeDeleteMarkers(ctx, later)
}

// versionInfo holds the result of HeadObject for a version.
type versionInfo struct {
	header      http.Header // attributes that distinguish versions with the same data
	copyHeaders http.Header // attributes that a copy must request explicitly
	version     string
	customerKey *seal.CustomerKey
}

const (
	headerSSE      = "X-Amz-Server-Side-Encryption"
	metadataPrefix = "X-Amz-Meta-"
)

// comparedHeaders lists the headers that are compared, along with user metadata, to decide whether
// two versions with the same data are identical. Server-side encryption and storage class are
// excluded, because they may legitimately differ between a version and its copy.
var comparedHeaders = []string{
	"Cache-Control", "Content-Disposition", "Content-Encoding", "Content-Language", "Content-Type", "Expires",
}

// uncopiedHeaders lists the headers that CopyObject does not preserve automatically.
var uncopiedHeaders = []string{"X-Amz-Storage-Class", headerSSE, headerSSE + "-Aws-Kms-Key-Id", headerSSE + "-Bucket-Key-Enabled"}

// describeVersion reads the attributes of a version, optionally including its tags. It tries
// without an SSE-C key first and then with each configured key.
func (r *restorer) describeVersion(ctx context.Context, key, version string, withTags bool) (*versionInfo, error) {
	d, err := r.headVersion(ctx, key, version, nil)
	if client.IsStatus(err, http.StatusBadRequest) {
		err = errCustomerKeyRequired
		for _, k := range r.cfg.CustomerKeys {
			if d, err = r.headVersion(ctx, key, version, k); !client.IsStatus(err, http.StatusForbidden) {
				break
			}
			err = errCustomerKeyRequired
		}
	}
	if err != nil || !withTags {
		return d, err
	}
	text, err := r.getDocument(ctx, r.cfg.Bucket, key, url.Values{"tagging": {""}, "versionId": {version}})
	d.header["Tags"] = []string{string(text)}
	return d, err
}

func (r *restorer) headVersion(ctx context.Context, key, version string, customerKey *seal.CustomerKey) (*versionInfo, error) {
	d := &versionInfo{header: http.Header{}, copyHeaders: http.Header{}, customerKey: customerKey}
	query := url.Values{}
	if version != "" {
		query.Set("versionId", version)
	}
	return d, r.withFailover(ctx, func(c *client.Client) error {
		h := http.Header{}
		if err := setCustomerKeyHeaders(c, customerKey, h, headerSSE); err != nil {
			return err
		}
		res, err := c.Do(ctx, http.MethodHead, r.cfg.Bucket, key, query, h, nil)
		if err != nil {
			return err
		}
		for name, values := range res.Header {
			if strings.HasPrefix(name, metadataPrefix) || slices.Contains(comparedHeaders, name) {
				d.header[name] = values
			}
		}
		for _, name := range uncopiedHeaders {
			if value := res.Header.Get(name); value != "" {
				d.copyHeaders.Set(name, value)
			}
		}
		if d.copyHeaders.Get(headerSSE) == "aws:kms" && d.copyHeaders.Get(headerSSE+"-Bucket-Key-Enabled") == "" {
			d.copyHeaders.Set(headerSSE+"-Bucket-Key-Enabled", "false") // otherwise the bucket default would apply
		}
		d.version = res.Header.Get("X-Amz-Version-Id")
		d.header["Etag"] = []string{strings.Trim(res.Header.Get("Etag"), `"`)}
		return res.Body.Close()
	})
}

// setCustomerKeyHeaders sets the three SSE-C headers for k. It does nothing if k is nil.
func setCustomerKeyHeaders(c *client.Client, k *seal.CustomerKey, h http.Header, prefix string) error {
	if k == nil {
		return nil
	}
	if !c.Secure() {
		return errKeyRequiresTLS
	}
	return k.ExportHeaders(func(algorithm, key, keyMD5 string) {
		h.Set(prefix+"-Customer-Algorithm", algorithm)
		h.Set(prefix+"-Customer-Key", key)
		h.Set(prefix+"-Customer-Key-Md5", keyMD5)
	})
}

// copyVersion makes an old version current by copying it, provided that the object has not changed
// since it was listed. The copy gets the SSE-C key copyKey, if that is not nil.
func (r *restorer) copyVersion(ctx context.Context, latest, wanted *client.Version, source *versionInfo, copyKey *seal.CustomerKey) error {
	newVersion := ""
	err := r.withFailover(ctx, func(c *client.Client) (err error) {
		h := source.copyHeaders.Clone()
		for prefix, key := range map[string]*seal.CustomerKey{headerSSE: copyKey, "X-Amz-Copy-Source-Server-Side-Encryption": source.customerKey} {
			if err := setCustomerKeyHeaders(c, key, h, prefix); err != nil {
				return err
			}
		}
		if latest.Marker {
			h.Set("If-None-Match", "*")
		} else {
			h.Set("If-Match", `"`+latest.ETag+`"`)
		}
		newVersion, err = c.Copy(ctx, r.cfg.Bucket, latest.Key, wanted, h)
		return err
	})
	if !isPreconditionFailure(err) && (err != nil || newVersion != "") {
		return r.checkNewVersion(newVersion, err)
	}
	// Inspect the current version to distinguish three cases:
	//
	//   - Another client changed the object.
	//   - An earlier attempt succeeded, but its response was lost.
	//   - The copy was slow, so the server sent the response headers before it knew the version ID.
	current, headErr := r.headVersion(ctx, latest.Key, "", copyKey)
	if err == nil && headErr == nil {
		return r.checkNewVersion(current.version, nil)
	}
	err = headErr
	delete(source.header, "Tags")
	if err != nil || !maps.EqualFunc(current.header, source.header, slices.Equal) {
		return errConcurrentChange
	}
	return nil
}

// addDeleteMarker adds a delete marker to an object, provided that the object has not changed since
// it was listed.
func (r *restorer) addDeleteMarker(ctx context.Context, latest *client.Version) error {
	marker, err := r.deleteObject(ctx, latest.Key, nil, http.Header{"If-Match": {`"` + latest.ETag + `"`}})
	if !isPreconditionFailure(err) {
		return r.checkNewVersion(marker, err)
	}
	if _, err = r.headVersion(ctx, latest.Key, "", nil); !client.IsStatus(err, http.StatusNotFound) {
		return errConcurrentChange
	}
	return nil
}

// removeDeleteMarkers permanently deletes the given delete markers.
func (r *restorer) removeDeleteMarkers(ctx context.Context, markers []client.Version) error {
	// Remove the newest marker last, so that the object stays deleted until all markers are gone.
	for _, m := range slices.Backward(markers) {
		removed, err := r.deleteObject(ctx, m.Key, url.Values{"versionId": {m.ID}}, nil)
		if err = r.checkNewVersion(removed, err); err != nil {
			return err
		}
	}
	return nil
}

func (r *restorer) deleteObject(ctx context.Context, key string, query url.Values, h http.Header) (version string, err error) {
	return version, r.withFailover(ctx, func(c *client.Client) error {
		response, err := c.DoHeader(ctx, http.MethodDelete, r.cfg.Bucket, key, query, h, nil)
		version = response.Get("X-Amz-Version-Id")
		return err
	})
}

// isPreconditionFailure reports whether a conditional request failed because the object changed.
func isPreconditionFailure(err error) bool {
	return client.IsStatus(err, http.StatusPreconditionFailed, http.StatusNotFound, http.StatusConflict)
}
