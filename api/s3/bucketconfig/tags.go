package bucketconfig

import (
	"context"
	"slices"
	"strings"

	"holdfast/bucket/tagging"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// maxTagAttempts is the maximum number of attempts to update a bucket's tags when concurrent
// updates conflict.
const maxTagAttempts = 8

// Tags returns the tags of b.
func Tags(b *object.BucketInfo) (tagging.Set, error) {
	doc := b.Documents[SettingTagging]
	if len(doc) == 0 {
		return nil, nil
	}
	return tagging.ParseBucket(string(doc))
}

// removeEmptyTagSet deletes the tagging document if the new tag set is empty.
func (s *Service) removeEmptyTagSet(_ context.Context, _ *Request, value xmlio.Writable, change *object.BucketChange) error {
	if len(value.(tagging.Set)) == 0 {
		change.Documents[SettingTagging] = nil
	}
	return nil
}

// UpdateTags sets and removes tags of a bucket. It retries on conflict, so concurrent updates are not
// lost.
func (s *Service) UpdateTags(ctx context.Context, bucket string, add tagging.Set, remove []string) error {
	for attempt := 1; ; attempt++ {
		b, err := s.cfg.Store.HeadBucket(ctx, bucket)
		if err != nil {
			return err
		}
		set, err := Tags(&b)
		if err != nil {
			return err
		}
		set = slices.DeleteFunc(set, func(t tagging.Tag) bool { return slices.Contains(remove, t.Key) })
		for _, t := range add {
			if i := slices.IndexFunc(set, func(old tagging.Tag) bool { return old.Key == t.Key }); i >= 0 {
				set[i] = t
			} else {
				set = append(set, t)
			}
		}
		if set, err = tagging.ParseBucket(xmlio.Marshal(set)); err != nil { // enforces the limit on the number of tags
			return err
		}
		to := object.BucketChange{Documents: map[string][]byte{SettingTagging: nil}, IfRevision: b.Revision}
		if len(set) > 0 {
			to.Documents[SettingTagging] = marshal(set)
		}
		if _, err = s.cfg.Store.UpdateBucket(ctx, bucket, to); !kind.Is(err, kind.Conflict) || attempt == maxTagAttempts {
			return err
		}
	}
}

// ParseResourceTags parses a TagResourceRequest document.
func ParseResourceTags(text string) (tagging.Set, error) {
	f, err := xmlio.DecodeFields(text, "TagResourceRequest", tagging.MaxBytes, "Tags/")
	if err != nil {
		return nil, err
	}
	list, err := f["Tags"][0].Fields("Tag/*")
	if err != nil {
		return nil, err
	}
	var set tagging.Set
	for _, e := range list["Tag"] {
		t, err := tagging.ParseTag(e)
		if err != nil {
			return nil, err
		}
		_, twice := set.Get(t.Key)
		switch {
		case twice:
			return nil, kind.New(kind.InvalidTag, "There are duplicate tag keys in your request. Remove the duplicate tag keys and try again.")
		case strings.HasPrefix(strings.ToLower(t.Key), "aws:"):
			return nil, kind.New(kind.InvalidTag, `User-defined tag keys can't start with "aws:". This prefix is reserved for system tags. Remove "aws:" from your tag keys and try again.`)
		case t.Validate() != nil:
			return nil, kind.New(kind.InvalidTag, "This request contains a tag key or value that isn't valid. Valid characters include the following: [a-zA-Z+-=._:/]. Tag keys can contain up to 128 characters. Tag values can contain up to 256 characters.")
		}
		set = append(set, t)
	}
	return set, nil
}
