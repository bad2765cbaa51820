package s3

import (
	"testing"

	"holdfast/api/s3/s3xml"
	"holdfast/internal/xmlio"
)

// FuzzBodies checks that no document makes the body parsers panic. The XML parser itself is fuzzed
// in internal/xmlio.
func FuzzBodies(f *testing.F) {
	for _, s := range []string{
		"<Delete><Object><Key>a&amp;b</Key><VersionId>x</VersionId></Object><Quiet>true</Quiet></Delete>",
		"<Delete><Part><PartNumber>1</PartNumber><ETag>x</ETag></Part></Delete>", "<Delete/>",
	} {
		f.Add(s)
	}
	f.Fuzz(func(_ *testing.T, s string) {
		doc, err := xmlio.Parse(s, "Delete")
		if err != nil {
			return
		}
		_, _, _ = parseDelete("docs", doc)
		_, _ = s3xml.ParseParts(doc)
	})
}
