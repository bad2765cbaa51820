package s3

import (
	"strings"
	"testing"
)

func TestSSECBlockPersistsUntilRemoved(t *testing.T) {
	const (
		blocked = "<BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes>"
		open    = "<BlockedEncryptionTypes><EncryptionType>NONE</EncryptionType></BlockedEncryptionTypes>"
		aes     = "<ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault>"
	)
	b := newTestServer(t).createDocsBucket()
	put := func(rule string) {
		t.Helper()
		b.wantStatus(200, b.do("PUT", "/docs?encryption", "<ServerSideEncryptionConfiguration><Rule>"+rule+"</Rule></ServerSideEncryptionConfiguration>"))
	}
	shows := func(part string) {
		t.Helper()
		if got := b.wantStatus(200, b.do("GET", "/docs?encryption", "")).body; !strings.Contains(got, part) {
			t.Errorf("want %s in %s", part, got)
		}
	}
	put(aes + blocked)
	put(aes)
	shows(aes)
	shows(blocked)
	b.wantStatus(204, b.do("DELETE", "/docs?encryption", ""))
	shows(blocked)
	if got := b.do("GET", "/docs?encryption", "").body; strings.Contains(got, aes) {
		t.Errorf("the default encryption stays: %s", got)
	}
	put(aes + open)
	put(aes)
	shows(open)
	b.wantStatus(204, b.do("DELETE", "/docs?encryption", ""))
	b.wantError(404, "ServerSideEncryptionConfigurationNotFoundError", b.do("GET", "/docs?encryption", ""))
	b.wantStatus(204, b.do("DELETE", "/docs?encryption", ""))
}
