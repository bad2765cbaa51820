package s3xml

import (
	"net/url"
	"time"

	"holdfast/bucket/acl"
	"holdfast/bucket/tagging"
	"holdfast/internal/xmlio"
)

// Bucket is one entry in a ListBuckets response.
type Bucket struct {
	Name, Region, ARN string
	Created           time.Time
	// Folders is a Holdfast extension that lists the prefixes the caller can access. The console
	// uses it when the caller cannot list the whole bucket.
	Folders []string
}

// ListBuckets is the response to ListBuckets.
type ListBuckets struct {
	Buckets   []Bucket
	Owner     acl.User
	Prefix    string
	NextToken string // empty on the last page
}

// Encode returns the response as XML.
func (l *ListBuckets) Encode() *xmlio.Writer {
	x := xmlio.New(smallSize)
	x.Root("ListAllMyBucketsResult")
	x.Open("Buckets")
	for i := range l.Buckets {
		b := &l.Buckets[i]
		x.Open("Bucket")
		x.Elem("Name", b.Name)
		x.Time("CreationDate", b.Created)
		x.Elem("BucketRegion", b.Region)
		x.Elem("BucketArn", b.ARN)
		for _, folder := range b.Folders {
			x.Elem("Folder", url.QueryEscape(folder))
		}
		x.Close("Bucket")
	}
	x.Close("Buckets")
	writeUser(x, "Owner", l.Owner)
	x.ElemIfNotEmpty("ContinuationToken", l.NextToken)
	x.ElemIfNotEmpty("Prefix", l.Prefix)
	x.Close("ListAllMyBucketsResult")
	return x
}

// BucketLocation returns the response to GetBucketLocation.
func BucketLocation(region string) *xmlio.Writer {
	x := xmlio.New(smallSize)
	x.Root("LocationConstraint")
	x.Text(region)
	x.Close("LocationConstraint")
	return x
}

// PolicyStatus returns the response to GetBucketPolicyStatus.
func PolicyStatus(public bool) *xmlio.Writer {
	x := xmlio.New(smallSize)
	x.Root("PolicyStatus")
	x.Boolean("IsPublic", public)
	x.Close("PolicyStatus")
	return x
}

const controlNamespace = ` xmlns="http://awss3control.amazonaws.com/doc/2018-08-20/"`

// ResourceTags returns the response to the S3 Control operation ListTagsForResource.
func ResourceTags(tags tagging.Set) *xmlio.Writer {
	x := xmlio.New(smallSize)
	x.Open("ListTagsForResourceResult" + controlNamespace)
	x.Open("Tags")
	for _, t := range tags {
		t.WriteXML(x)
	}
	x.Close("Tags")
	x.Close("ListTagsForResourceResult")
	return x
}

// Empty is an XML document that consists of only the named root element.
type Empty string

// WriteXML writes the document to x.
func (e Empty) WriteXML(x *xmlio.Writer) {
	x.Root(string(e))
	x.Close(string(e))
}

// ParseBucketTags parses the tags in element i of doc and validates them like a Tagging
// document.
func ParseBucketTags(doc xmlio.Doc, i int) (tagging.Set, error) {
	var given tagging.Set
	for j := range doc.Children(i) {
		var t tagging.Tag
		for _, n := range doc.Children(j) {
			switch n.Name {
			case "Key":
				t.Key = n.Text
			case "Value":
				t.Value = n.Text
			}
		}
		given = append(given, t)
	}
	return tagging.ParseBucket(xmlio.Marshal(given))
}
