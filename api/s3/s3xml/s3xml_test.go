package s3xml

import (
	"strings"
	"testing"

	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
	"holdfast/proto/metapb"
)

func TestAttributesListParts(t *testing.T) {
	parts := []object.PartInfo{{Number: 1, Size: 5 << 20, Checksum: &object.ChecksumValue{Algorithm: metapb.Checksum_CRC32, Type: metapb.Checksum_FULL_OBJECT, Value: "AAAAAA=="}}, {Number: 3, Size: 6 << 20}, {Number: 9, Size: 7}}
	for _, row := range []struct {
		limit, after int
		want         string
	}{
		{1000, 0, "<PartsCount>3</PartsCount><PartNumberMarker>0</PartNumberMarker><NextPartNumberMarker>9</NextPartNumberMarker><MaxParts>1000</MaxParts><IsTruncated>false</IsTruncated>" +
			"<Part><PartNumber>1</PartNumber><Size>5242880</Size><ChecksumCRC32>AAAAAA==</ChecksumCRC32></Part><Part><PartNumber>3</PartNumber><Size>6291456</Size></Part><Part><PartNumber>9</PartNumber><Size>7</Size></Part>"},
		{1, 1, "<PartsCount>3</PartsCount><PartNumberMarker>1</PartNumberMarker><NextPartNumberMarker>3</NextPartNumberMarker><MaxParts>1</MaxParts><IsTruncated>true</IsTruncated><Part><PartNumber>3</PartNumber><Size>6291456</Size></Part>"},
		{1, 9, "<PartsCount>3</PartsCount><PartNumberMarker>9</PartNumberMarker><MaxParts>1</MaxParts><IsTruncated>false</IsTruncated>"},
		{0, 0, "<PartsCount>3</PartsCount><PartNumberMarker>0</PartNumberMarker><MaxParts>0</MaxParts><IsTruncated>true</IsTruncated>"},
	} {
		x := xmlio.New(smallSize)
		writeParts(x, parts, row.limit, row.after)
		if got := string(x.B); got != xmlio.Header+"<ObjectParts>"+row.want+"</ObjectParts>" {
			t.Errorf("%d after %d: %s", row.limit, row.after, got)
		}
		x.Free()
	}
}

func TestParseDeleteReadsConditions(t *testing.T) {
	doc, err := xmlio.Parse(`<Delete><Quiet> true </Quiet><Object><Key> k</Key><VersionId>v</VersionId><ETag>"e"</ETag>`+
		`<Size>7</Size><LastModifiedTime>Thu, 01 Jan 2026 00:00:00 GMT</LastModifiedTime></Object></Delete>`, "Delete")
	if err != nil {
		t.Fatal(err)
	}
	list, quiet, err := ParseDelete(doc)
	if err != nil || !quiet || len(list) != 1 {
		t.Fatalf("ParseDelete = %v, %v, %v; want one entry, quiet", list, quiet, err)
	}
	e, c := list[0], list[0].Condition
	if e.Key != " k" || e.VersionID != "v" || e.ETag != `"e"` || c.IfMatch != "e" || *c.IfSize != 7 || c.IfLastModified.Year() != 2026 {
		t.Errorf("entry = %+v", e)
	}
}

func TestParseDeleteRejectsMalformedEntries(t *testing.T) {
	for _, entries := range []string{
		"", "<Object/>", "<Object><Key>k</Key><Size>-1</Size></Object>",
		"<Object><Key>k</Key><LastModifiedTime>today</LastModifiedTime></Object>",
		strings.Repeat("<Object><Key>k</Key></Object>", object.MaxDeleteKeys+1),
	} {
		doc, err := xmlio.Parse("<Delete>"+entries+"</Delete>", "Delete")
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := ParseDelete(doc); !kind.Is(err, kind.MalformedXML) {
			t.Errorf("%.80s: error = %v, want MalformedXML", entries, err)
		}
	}
}
