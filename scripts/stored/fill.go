package main

import (
	"context"
	"crypto/md5" //nolint:gosec // S3 requires MD5
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"

	"holdfast/scripts/stored/set"
)

// filler writes test data to a server and records the expected state in the set's manifest. After
// the first error, its methods do nothing.
type filler struct {
	ctx context.Context
	c   *set.Client
	s   *set.Set
	err error

	account string // ID of the first account
}

// withFiller calls fn with a filler for the running deployment, and records the protocol level.
func withFiller(ctx context.Context, d *set.Deployment, fn func(*filler)) {
	f := &filler{ctx: ctx, c: d.Client(), s: d.Set}
	if f.s.Level, f.err = f.c.ProtocolLevel(ctx); f.err == nil {
		fn(f)
	}
	d.Fail(f.err)
}

// recordEverything returns a function that stores every kind of record, mostly with the given scheme.
// If stopSignal is SIGKILL, the most recent commands exist only in the Raft log, and a server that
// opens the set must replay them. Otherwise they are in the database and in a metadata backup.
func recordEverything(scheme string, stopSignal syscall.Signal) func(context.Context, *set.Deployment) {
	return func(ctx context.Context, d *set.Deployment) {
		s := d.Set
		s.Killed, s.AuditLines = stopSignal == syscall.SIGKILL, make([]int, len(s.Nodes))
		d.Start(ctx)
		withFiller(ctx, d, func(f *filler) {
			f.storeReencodedObjects(scheme)
			f.rotateAndReplicate()
		})
		d.Restart(ctx)
		withFiller(ctx, d, (*filler).fill)
		if !s.Killed {
			d.BackUp(ctx)
		}
		d.Stop(stopSignal)
		d.Fail(errors.Join(recordStartTokens(d.Dir, s), recordAuditLineCounts(d.Dir, s)))
	}
}

// fill stores an example of every other kind of data. Listings and other responses that depend on
// all the data are recorded after the last write.
func (f *filler) fill() {
	f.createIdentities()
	f.createAdministrators()
	f.createMasterKeys()
	f.storePlainObjects()
	f.storeEncryptedObjects()
	f.storeVersions()
	f.storeLockedObjects()
	f.addTargets()
	f.configureBucket()
	f.createOpenUploads()
	f.storeReplicas()
	f.recordUsageByWriter()
	f.enableAccessLog()
	f.applyAdminSettings()
	f.recordListings()
	f.recordIdentities()
	f.recordExport()
	f.recordAuditSearches()
}

// send sends r and sets f.err if the request fails.
func (f *filler) send(r set.Request) *set.Response {
	if f.err != nil {
		return &set.Response{Header: http.Header{}}
	}
	if r.As == "" {
		r.As = set.Root
	}
	resp, err := f.c.Do(f.ctx, r)
	if err == nil && (resp.Status/100 != 2 || strings.Contains(string(resp.Body), "<Error>")) {
		err = fmt.Errorf("status %d: %s", resp.Status, resp.Body)
	}
	if err != nil {
		f.err = fmt.Errorf("%s %s %.200s: %w", r.Method, r.Target, r.Body, err)
		return &set.Response{Header: http.Header{}}
	}
	return resp
}

// put sends a PUT request with a Content-MD5 header, which some bucket settings require. header
// holds alternating names and values.
func (f *filler) put(target, body string, header ...string) *set.Response {
	sum := md5.Sum([]byte(body)) //nolint:gosec // S3 requires MD5
	r := set.Request{Method: "PUT", Target: target, Body: body, Header: pairsToMap(header)}
	r.Header["Content-MD5"] = base64.StdEncoding.EncodeToString(sum[:])
	return f.send(r)
}

func pairsToMap(pairs []string) map[string]string {
	m := map[string]string{}
	for i := 0; i+1 < len(pairs); i += 2 {
		m[pairs[i]] = pairs[i+1]
	}
	return m
}

// recordResponse sends r and records the response in the manifest. If prefixes are given, only the
// fields that match one of them are recorded.
func (f *filler) recordResponse(r set.Request, prefixes ...string) {
	if f.err != nil {
		return
	}
	if r.As == "" {
		r.As = set.Root
	}
	if r.Method == "" {
		r.Method = "GET"
	}
	resp, err := f.c.Do(f.ctx, r)
	if err != nil {
		f.err = err
		return
	}
	fields, err := resp.Fields()
	if err != nil {
		f.err = fmt.Errorf("%s %s: %w", r.Method, r.Target, err)
		return
	}
	if len(prefixes) > 0 {
		fields = slices.DeleteFunc(fields, func(field string) bool {
			return !slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(field, p) })
		})
		if len(fields) == 0 {
			f.err = fmt.Errorf("%s %s %s: no response field matches %q (status %d, body: %s)", r.Method, r.Target, r.Body, prefixes, resp.Status, resp.Body)
		}
	}
	f.s.Answers = append(f.s.Answers, set.RecordedResponse{Request: r, Status: resp.Status, Fields: fields})
}

// recordGet records the response to a GET request, which must succeed.
func (f *filler) recordGet(target string, prefixes ...string) {
	f.recordResponse(set.Request{Target: target}, prefixes...)
	if n := len(f.s.Answers); f.err == nil && f.s.Answers[n-1].Status != http.StatusOK {
		f.err = unexpectedResponseError(&f.s.Answers[n-1])
	}
}

// recordRejection sends a request that the server must reject, and records the error code. Later
// releases must return the same code. They may change the error message, which is not recorded.
func (f *filler) recordRejection(r set.Request) {
	f.recordResponse(r, "Error/Code=", "code=")
	if n := len(f.s.Answers); f.err == nil && f.s.Answers[n-1].Status/100 != 4 {
		f.err = unexpectedResponseError(&f.s.Answers[n-1])
	}
}

// putObject stores an object with generated content of the given length and records it in the
// manifest.
func (f *filler) putObject(bucket, key string, length int, useSSEC bool, header ...string) {
	r := f.send(set.Request{
		Method: "PUT", Target: set.ObjectTarget(bucket, key, ""), Body: string(set.Content(length)), CustomerKey: useSSEC, Header: pairsToMap(header),
	})
	f.recordObject(bucket, key, r.Header.Get("X-Amz-Version-Id"), length, useSSEC)
}

// volatileHeaders lists the headers that vary between responses and are not recorded.
var volatileHeaders = []string{"Date", "X-Amz-Request-Id", "X-Amz-Id-2", "Server", "Connection"}

// recordObject adds an object to the manifest. The object must contain length bytes of generated
// test data.
func (f *filler) recordObject(bucket, key, version string, length int, useSSEC bool) {
	f.recordObjectContent(bucket, key, version, set.Content(length), useSSEC)
}

// recordObjectContent records an object's size, content hash and current response headers in the
// manifest.
func (f *filler) recordObjectContent(bucket, key, version string, content []byte, useSSEC bool) {
	r := f.send(set.Request{Method: "GET", Target: set.ObjectTarget(bucket, key, version), CustomerKey: useSSEC})
	if f.err != nil {
		return
	}
	sum := sha256.Sum256(content)
	o := set.Object{
		Bucket: bucket, Key: key, Version: version, CustomerKey: useSSEC, Size: len(content), SHA256: hex.EncodeToString(sum[:]), Header: map[string]string{},
	}
	for name := range r.Header {
		if !slices.Contains(volatileHeaders, name) {
			o.Header[name] = r.Header.Get(name)
		}
	}
	f.s.Objects = append(f.s.Objects, o)
}

// startUpload creates a multipart upload and uploads its parts. partLengths maps each part number
// to the length of that part. startUpload returns the upload ID and the ETags of the parts.
func (f *filler) startUpload(bucket, key string, useSSEC bool, partLengths map[int]int, header ...string) (id string, etags map[int]string) {
	r := f.send(set.Request{Method: "POST", Target: set.ObjectTarget(bucket, key, "", "uploads="), CustomerKey: useSSEC, Header: pairsToMap(header)})
	id, etags = xmlValue(r, "UploadId"), map[int]string{}
	for n, length := range partLengths {
		r := f.send(set.Request{
			Method: "PUT", Target: set.ObjectTarget(bucket, key, "", fmt.Sprintf("partNumber=%d", n), "uploadId="+id), CustomerKey: useSSEC,
			Body: string(set.Content(length)),
		})
		etags[n] = r.Header.Get("ETag")
	}
	return id, etags
}

func unexpectedResponseError(a *set.RecordedResponse) error {
	return fmt.Errorf("%s %s %s: %d %q", a.Method, a.Target, a.Body, a.Status, a.Fields)
}

// xmlValue returns the text of the first XML element with the given name in the response.
func xmlValue(r *set.Response, name string) string {
	_, rest, _ := strings.Cut(string(r.Body), "<"+name+">")
	text, _, _ := strings.Cut(rest, "<")
	return text
}
