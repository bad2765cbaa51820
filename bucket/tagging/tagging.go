// Package tagging parses and validates object and bucket tags, in the Tagging document and in the
// x-amz-tagging header. Tags from a document keep their original order.
package tagging

import (
	"net/url"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

// S3 limits on tags. Lengths are in characters.
const (
	MaxObjectTags = 10
	MaxBucketTags = 50
	MaxKey        = 128
	MaxValue      = 256

	// MaxBytes is the maximum size of a document. The largest valid set of tags takes 192 kB. It
	// has 50 tags in which every character is a four-byte character written as a ten-byte XML
	// character reference.
	MaxBytes = 256 << 10
)

// Tag is a key-value pair. The value may be empty.
type Tag struct{ Key, Value string }

// Set holds the tags of an object or bucket. Keys are unique.
type Set []Tag

// ParseObject parses the Tagging document of an object.
func ParseObject(doc string) (Set, error) {
	return parse(doc, MaxObjectTags,
		kind.New(kind.BadRequest, "Object tags cannot be greater than %d", MaxObjectTags), "Your TagKey cannot be prefixed with aws:")
}

// ParseBucket parses the Tagging document of a bucket.
func ParseBucket(doc string) (Set, error) {
	return parse(doc, MaxBucketTags,
		kind.New(kind.BadRequest, "Bucket tag count cannot be greater than %d", MaxBucketTags), "System tags cannot be added/updated by requester")
}

func parse(doc string, maxTags int, errTooMany error, reservedKeyMsg string) (Set, error) {
	f, err := xmlio.DecodeFields(doc, "Tagging", MaxBytes, "TagSet/?") // boto3 omits a TagSet that is None
	if err != nil || !f.Has("TagSet") {
		return nil, err
	}
	list, err := f["TagSet"][0].Fields("Tag/*")
	if err != nil {
		return nil, err
	}
	if len(list["Tag"]) > maxTags {
		return nil, errTooMany
	}
	var s Set
	for _, e := range list["Tag"] {
		t, err := ParseTag(e)
		if err != nil {
			return nil, err
		}
		if err := t.validate(reservedKeyMsg); err != nil {
			return nil, err
		}
		if _, twice := s.Get(t.Key); twice {
			return nil, kind.WithDetails(kind.New(kind.InvalidTag, "Cannot provide multiple Tags with the same key"), "TagKey", t.Key)
		}
		s = append(s, t)
	}
	return s, nil
}

// ParseTag parses a Tag element without validating its key or value.
func ParseTag(e xmlio.Element) (Tag, error) {
	f, err := e.Fields("Key", "Value")
	if err != nil {
		return Tag{}, err
	}
	return Tag{f.Text("Key"), f.Text("Value")}, nil
}

// Validate returns an error unless a client is allowed to set t on an object.
func (t Tag) Validate() error { return t.validate("Your TagKey cannot be prefixed with aws:") }

func (t Tag) validate(reservedKeyMsg string) error {
	switch {
	case !isValidTagText(t.Key, 1, MaxKey):
		return kind.WithDetails(kind.New(kind.InvalidTag, "The TagKey you have provided is invalid"), "TagKey", t.Key)
	case len(t.Key) >= 4 && strings.EqualFold(t.Key[:4], "aws:"):
		return kind.WithDetails(kind.New(kind.InvalidTag, "%s", reservedKeyMsg), "TagKey", t.Key)
	case !isValidTagText(t.Value, 0, MaxValue):
		return kind.WithDetails(kind.New(kind.InvalidTag, "The TagValue you have provided is invalid"), "TagKey", t.Key, "TagValue", t.Value)
	}
	return nil
}

// isValidTagText reports whether s has a valid length and contains only Unicode letters, digits,
// spaces and the characters + - = . _ : / @.
func isValidTagText(s string, minLen, maxLen int) bool {
	n := utf8.RuneCountInString(s)
	return utf8.ValidString(s) && minLen <= n && n <= maxLen && !strings.ContainsFunc(s, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.In(r, unicode.N, unicode.Z) && !strings.ContainsRune("+-=._:/@", r)
	})
}

// ParseHeader parses the x-amz-tagging header, which has the syntax of a URL query. The order of
// tags in the header is not significant, so the result is sorted by key. An empty header yields no
// tags, and empty pairs are skipped.
func ParseHeader(header string) (Set, error) {
	if header == "" {
		return nil, nil
	}
	var s Set
	for pair := range strings.SplitSeq(header, "&") {
		if pair == "" {
			continue
		}
		rawKey, rawValue, _ := strings.Cut(pair, "=")
		key, err1 := url.QueryUnescape(rawKey)
		value, err2 := url.QueryUnescape(rawValue)
		// Reject an unencoded comma. The client probably meant to separate two tags, but the
		// separator is "&".
		if _, twice := s.Get(key); twice || err1 != nil || err2 != nil || strings.Contains(pair, ",") {
			return nil, kind.WithDetails(kind.New(kind.InvalidArgument, "The header 'x-amz-tagging' shall be encoded as UTF-8 then URLEncoded URL query parameters without tag name duplicates."),
				"ArgumentName", "x-amz-tagging", "ArgumentValue", header)
		}
		t := Tag{key, value}
		if err := t.Validate(); err != nil {
			return nil, err
		}
		if len(s) == MaxObjectTags {
			return nil, kind.New(kind.InvalidTag, "Object tags cannot be greater than %d", MaxObjectTags)
		}
		s = append(s, t)
	}
	slices.SortFunc(s, func(a, b Tag) int { return strings.Compare(a.Key, b.Key) })
	return s, nil
}

// Header returns the set encoded as an x-amz-tagging header, with canonical escaping.
func (s Set) Header() string {
	pairs := make([]string, len(s))
	for i, t := range s {
		pairs[i] = url.QueryEscape(t.Key) + "=" + url.QueryEscape(t.Value)
	}
	return strings.Join(pairs, "&")
}

// EqualHeaders reports whether two encoded sets differ at most in the order of their tags.
func EqualHeaders(a, b string) bool {
	return a == b || slices.Equal(slices.Sorted(strings.SplitSeq(a, "&")), slices.Sorted(strings.SplitSeq(b, "&")))
}

// Get returns the value of the tag with the given key.
func (s Set) Get(key string) (string, bool) {
	for _, t := range s {
		if t.Key == key {
			return t.Value, true
		}
	}
	return "", false
}

// Contains reports whether s contains every tag in tags, with the same value.
func (s Set) Contains(tags Set) bool {
	for _, t := range tags {
		if v, ok := s.Get(t.Key); !ok || v != t.Value {
			return false
		}
	}
	return true
}

// WriteXML writes the Tagging document to x.
func (s Set) WriteXML(x *xmlio.Writer) {
	x.Root("Tagging")
	x.Open("TagSet")
	for _, t := range s {
		t.WriteXML(x)
	}
	x.Close("TagSet")
	x.Close("Tagging")
}

// WriteXML writes the Tag element to x.
func (t Tag) WriteXML(x *xmlio.Writer) {
	x.Open("Tag")
	x.Elem("Key", t.Key)
	x.Elem("Value", t.Value)
	x.Close("Tag")
}
