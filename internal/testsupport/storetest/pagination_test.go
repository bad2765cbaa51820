//go:build integration

package storetest_test

import (
	"encoding/xml"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/internal/testsupport/storetest"
	"holdfast/object"
)

// pagedKeys are keys that share prefixes or need escaping in URLs and XML.
var pagedKeys = []string{"\x01/c", " /x", " y", "%2F", "+/+", "a", "a b", "a+b", "a--b", "a--c--d", "a/", "a//b", "a/b", "a/b/", "a/b/c", "a/b/d", "b/1", "b/2", "b0", "é/1", "é/2"}

// page holds the fields that a client reads from any type of listing.
type page struct {
	IsTruncated           bool
	NextMarker            string
	NextContinuationToken string
	NextKeyMarker         string
	NextVersionID         string `xml:"NextVersionIdMarker"`
	NextUploadID          string `xml:"NextUploadIdMarker"`
	Contents              []entry
	Versions              []entry `xml:"Version"`
	Markers               []entry `xml:"DeleteMarker"`
	Uploads               []entry `xml:"Upload"`
	CommonPrefixes        []struct{ Prefix string }
}

type entry struct {
	Key       string
	VersionID string `xml:"VersionId"`
	UploadID  string `xml:"UploadId"`
	IsLatest  bool
}

// listing describes an S3 list operation and how a client builds the request for the next page from
// the previous response alone.
type listing struct {
	bucket, query, limit string
	next                 func(q url.Values, p *page)
}

var listings = []listing{
	{"objects", "", "max-keys", func(q url.Values, p *page) {
		last := p.NextMarker // set only if the request has a delimiter
		if last == "" {
			last = p.Contents[len(p.Contents)-1].Key
		}
		q.Set("marker", last)
	}},
	{"objects", "list-type", "max-keys", func(q url.Values, p *page) { q.Set("continuation-token", p.NextContinuationToken) }},
	{"versions", "versions", "max-keys", func(q url.Values, p *page) {
		q.Set("key-marker", p.NextKeyMarker)
		if q.Del("version-id-marker"); p.NextVersionID != "" {
			q.Set("version-id-marker", p.NextVersionID)
		}
	}},
	{"uploads", "uploads", "max-uploads", func(q url.Values, p *page) {
		q.Set("key-marker", p.NextKeyMarker)
		q.Set("upload-id-marker", p.NextUploadID)
	}},
}

// For any page size, paging through a listing must return every entry exactly once and in order.
func TestPaginatedListingsAreComplete(t *testing.T) {
	s := storetest.New(t)
	there := map[string][]string{}
	for _, b := range []string{"objects", "versions", "uploads"} {
		must(t, s.MakeBucket(t.Context(), b, minio.MakeBucketOptions{}))
	}
	must(t, s.EnableVersioning(t.Context(), "versions"))
	for i, k := range pagedKeys {
		put := func(bucket string) string {
			info, err := s.PutObject(t.Context(), bucket, k, strings.NewReader(""), 0, minio.PutObjectOptions{})
			must(t, err)
			return info.VersionID
		}
		put("objects")
		there["objects"] = append(there["objects"], k)
		all := []string{put("versions")}
		for range i % 4 {
			all = append([]string{put("versions")}, all...)
		}
		for n, v := range all {
			there["versions"] = append(there["versions"], k+"\x00"+v+strconv.FormatBool(n == 0))
		}
		for range i%2 + 1 {
			u, err := s.Engine.CreateUpload(t.Context(), object.CreateUploadRequest{Bucket: "uploads", Key: k})
			must(t, err)
			there["uploads"] = append(there["uploads"], k+"\x00"+u.UploadID)
		}
	}
	for _, l := range listings {
		for _, delimiter := range []string{"", "/", "--", " ", "/b"} {
			for _, prefix := range []string{"", "a", "a/"} {
				want := expectedListing(there[l.bucket], prefix, delimiter)
				for _, size := range []int{1, 2, 5, 1000} {
					if got := l.readAllPages(t, s, prefix, delimiter, size, len(want)); !slices.Equal(got, want) {
						t.Errorf("%s?%s prefix %q delimiter %q, page size %d:\n%q, want\n%q", l.bucket, l.query, prefix, delimiter, size, got, want)
					}
				}
			}
		}
	}
}

// expectedListing returns the complete listing, with keys rolled up into their common prefixes.
func expectedListing(all []string, prefix, delimiter string) (out []string) {
	for _, e := range all {
		key, _, _ := strings.Cut(e, "\x00")
		rest, ok := strings.CutPrefix(key, prefix)
		if !ok {
			continue
		}
		if i := strings.Index(rest, delimiter); delimiter != "" && i >= 0 {
			e = prefix + rest[:i+len(delimiter)]
		}
		if len(out) == 0 || out[len(out)-1] != e {
			out = append(out, e)
		}
	}
	return out
}

// readAllPages returns the entries of all pages, with common prefixes merged into the keys in sort
// order.
func (l *listing) readAllPages(t *testing.T, s *storetest.Store, prefix, delimiter string, size, entries int) (got []string) {
	t.Helper()
	q := url.Values{l.query: {"2"}, "encoding-type": {"url"}, l.limit: {strconv.Itoa(size)}, "prefix": {prefix}, "delimiter": {delimiter}}
	for pages := 0; pages <= entries; pages++ {
		u, err := s.Presign(t.Context(), http.MethodGet, l.bucket, "", time.Hour, q)
		must(t, err)
		res, err := s.HTTP.Client().Get(u.String())
		must(t, err)
		var p page
		err = xml.NewDecoder(res.Body).Decode(&p)
		_ = res.Body.Close()
		must(t, err)
		p.unescapeKeys(t)
		var all []string
		for _, e := range slices.Concat(p.Contents, p.Versions, p.Markers, p.Uploads) {
			switch l.bucket {
			case "versions":
				e.Key += "\x00" + e.VersionID + strconv.FormatBool(e.IsLatest)
			case "uploads":
				e.Key += "\x00" + e.UploadID
			}
			all = append(all, e.Key)
		}
		for _, c := range p.CommonPrefixes {
			i := slices.IndexFunc(all, func(e string) bool { return e > c.Prefix })
			if i < 0 {
				i = len(all)
			}
			all = slices.Insert(all, i, c.Prefix)
		}
		if len(all) > size || p.IsTruncated && len(all) < size {
			t.Errorf("got %d entries for page size %d, IsTruncated = %t", len(all), size, p.IsTruncated)
		}
		got = append(got, all...)
		if !p.IsTruncated {
			return got
		}
		l.next(q, &p)
	}
	return append(got, "(listing does not terminate)")
}

// unescapeKeys reverses encoding-type=url, as clients do.
func (p *page) unescapeKeys(t *testing.T) {
	all := []*string{&p.NextMarker, &p.NextKeyMarker}
	for _, list := range [][]entry{p.Contents, p.Versions, p.Markers, p.Uploads} {
		for i := range list {
			all = append(all, &list[i].Key)
		}
	}
	for i := range p.CommonPrefixes {
		all = append(all, &p.CommonPrefixes[i].Prefix)
	}
	for _, text := range all {
		plain, err := url.QueryUnescape(*text)
		must(t, err)
		*text = plain
	}
}
