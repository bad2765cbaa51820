package xmlio

import (
	"strings"
	"testing"

	"holdfast/internal/kind"
)

// A document at the limit is accepted without excess allocation. A larger one is rejected with the
// reason.
func TestElementLimits(t *testing.T) {
	for root, most := range map[string]int{
		"Delete": maxDeleteElements, "CompleteMultipartUpload": maxElements, "LifecycleConfiguration": maxLifecycleElements,
		"ReplicationConfiguration": maxReplicationElements, "Tagging": maxOtherElements,
	} {
		whole := "<" + root + ">" + strings.Repeat("<a/>", most-1) + "</" + root + ">"
		if doc, err := Parse(whole, root); err != nil || len(doc) != most || cap(doc) != most {
			t.Errorf("%s with %d elements has %d, in room for %d: %v", root, most, len(doc), cap(doc), err)
		}
		over := strings.Replace(whole, "<a/>", strings.Repeat("<a/>", 195_000), 1)
		if _, err := Parse(over, root); !kind.Is(err, kind.MalformedXML) || !strings.Contains(err.Error(), "which is the limit for "+root) {
			t.Errorf("%s with far more elements: %v", root, err)
		}
	}
}

// Footprint must cover the memory that Parse allocates, even in the worst case.
func TestFootprintCoversNodes(t *testing.T) {
	for _, s := range []string{"", "<a/>", "<a>text</a>", strings.Repeat("<a/>", 1000), strings.Repeat("<a/>", 200_000), "<a><![CDATA[<<<]]></a>"} {
		doc, _ := Parse(s, "a")
		if held := int64(cap(doc)) * Footprint("<a/>"); held > Footprint(s) {
			t.Errorf("%.20q holds %d bytes, more than its footprint of %d", s, held, Footprint(s))
		}
		if strings.HasSuffix(s, "/>") && Footprint(s) > MaxFootprint(int64(len(s))) {
			t.Errorf("%.20q has a footprint of %d, above that of its length", s, Footprint(s))
		}
	}
}
