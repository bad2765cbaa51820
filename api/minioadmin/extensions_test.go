package minioadmin_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
)

func TestVersionListingWithMetadataDescribesEachVersion(t *testing.T) {
	b := newFixture(t)
	createVersionedBuckets(t, b, "photos")
	for _, v := range []string{"old", "new"} {
		labels := map[string]string{"age": v}
		if _, err := b.PutObject(t.Context(), "photos", "cat", strings.NewReader(v), 3, minio.PutObjectOptions{UserTags: labels, UserMetadata: labels}); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.RemoveObject(t.Context(), "photos", "cat", minio.RemoveObjectOptions{}); err != nil {
		t.Fatal(err)
	}
	var got []string
	for v := range b.ListObjects(t.Context(), "photos", minio.ListObjectsOptions{WithVersions: true, WithMetadata: true}) {
		if v.Err != nil {
			t.Fatal(v.Err)
		}
		got = append(got, v.UserTags["age"]+"/"+v.UserMetadata["X-Amz-Meta-Age"])
	}
	if want := []string{"/", "new/new", "old/old"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
