package client

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// versionsPageSize is the number of versions requested per listing page.
const versionsPageSize = 1000

// NullVersion is the version ID of objects written while versioning was not enabled.
const NullVersion = "null"

// Version is a version or delete marker in a listing.
type Version struct {
	Key      string
	ID       string
	Marker   bool
	Modified time.Time
	ETag     string // without quotes
	Size     int64
	Class    string
}

// VersionsPage is one page of a version listing, sorted by key and then from newest to oldest.
type VersionsPage struct {
	Versions                 []Version
	More                     bool
	KeyMarker, VersionMarker string
}

// listVersionsResult is the XML response to ListObjectVersions. Versions and delete markers share
// one list to preserve their relative order.
type listVersionsResult struct {
	EncodingType        string
	IsTruncated         bool
	NextKeyMarker       string
	NextVersionIDMarker string `xml:"NextVersionIdMarker"`
	Entries             []struct {
		XMLName      xml.Name
		Key          string
		VersionID    string `xml:"VersionId"`
		LastModified string
		ETag         string
		Size         int64
		StorageClass string
	} `xml:",any"`
}

// WalkVersions calls fn once for each key that sorts after startAfter, in key order. Each call
// receives all versions of the key, newest first.
func (c *Client) WalkVersions(ctx context.Context, bucket, prefix, startAfter string, fn func([]Version) error) error {
	q := VersionsQuery(prefix)
	if startAfter != "" {
		q.Set("key-marker", startAfter)
	}
	var all []Version
	flush := func() error {
		if len(all) == 0 || all[0].Key == startAfter {
			return nil
		}
		return fn(all)
	}
	for {
		page, err := c.ListVersions(ctx, bucket, q)
		if err != nil {
			return err
		}
		for i := range page.Versions {
			v := &page.Versions[i]
			if len(all) > 0 && v.Key != all[0].Key {
				if v.Key < all[0].Key {
					return fmt.Errorf("listing is not sorted in UTF-8 byte order: got %q after %q", v.Key, all[0].Key)
				}
				if err := flush(); err != nil {
					return err
				}
				all = nil
			}
			all = append(all, *v)
		}
		if !page.More {
			return flush()
		}
		if !page.AdvanceQuery(q) {
			return errors.New("the store returned the same listing page twice")
		}
	}
}

// VersionsQuery returns the query for the first page of versions with the given key prefix.
func VersionsQuery(prefix string) url.Values {
	q := url.Values{"versions": {""}, "max-keys": {strconv.Itoa(versionsPageSize)}, "encoding-type": {"url"}}
	if prefix != "" {
		q.Set("prefix", prefix)
	}
	return q
}

// AdvanceQuery reports whether another page follows p. If so, it updates q to request that page.
func (p *VersionsPage) AdvanceQuery(q url.Values) bool {
	if !p.More || p.KeyMarker == q.Get("key-marker") && p.VersionMarker == q.Get("version-id-marker") {
		return false
	}
	q.Set("key-marker", p.KeyMarker)
	q.Del("version-id-marker")
	if p.VersionMarker != "" {
		q.Set("version-id-marker", p.VersionMarker)
	}
	return true
}

// ListVersions returns one page of a version listing.
func (c *Client) ListVersions(ctx context.Context, bucket string, q url.Values) (*VersionsPage, error) {
	text, err := c.DoDocument(ctx, http.MethodGet, bucket, "", q, nil)
	if err != nil {
		return nil, err
	}
	page, err := parseVersionsPage(text)
	if err != nil {
		return nil, fmt.Errorf("parsing the version listing: %w", err)
	}
	return page, nil
}

func parseVersionsPage(body []byte) (*VersionsPage, error) {
	var l listVersionsResult
	if err := xml.Unmarshal(body, &l); err != nil {
		return nil, err
	}
	decode := func(s string) (string, error) { return s, nil }
	if l.EncodingType == "url" {
		decode = url.QueryUnescape
	}
	page := &VersionsPage{More: l.IsTruncated, VersionMarker: l.NextVersionIDMarker}
	var err error
	if page.KeyMarker, err = decode(l.NextKeyMarker); err != nil {
		return nil, err
	}
	for i := range l.Entries {
		e := &l.Entries[i]
		marker := e.XMLName.Local == "DeleteMarker"
		if e.XMLName.Local != "Version" && !marker {
			continue
		}
		v := Version{ID: cmp.Or(e.VersionID, NullVersion), Marker: marker, ETag: strings.Trim(e.ETag, `"`), Size: e.Size, Class: e.StorageClass}
		if v.Key, err = decode(e.Key); err != nil {
			return nil, err
		}
		if v.Modified, err = time.Parse(time.RFC3339, e.LastModified); err != nil {
			return nil, err
		}
		page.Versions = append(page.Versions, v)
	}
	return page, nil
}
