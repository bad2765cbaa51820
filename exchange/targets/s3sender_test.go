package targets

import (
	"strings"
	"testing"

	"holdfast/exchange/replicator"
	"holdfast/internal/testsupport/storetest"
)

type unfinishedUpgrade struct{ replicator.Engine }

func (unfinishedUpgrade) SupportsCiphertext() bool { return false }

func TestReplicateSSECRequiresS3TargetAndFinishedUpgrade(t *testing.T) {
	here := storetest.New(t)
	all, err := New(Config{Metadata: here.Meta, Outboxes: here.Engine, Versions: unfinishedUpgrade{here.Engine}, Buckets: here.Engine, Accounts: here.Access, Secret: here.Secret, Region: "us-east-1"})
	if err != nil {
		t.Fatal(err)
	}
	defer all.Close()
	for kind, want := range map[string]string{S3: "upgrade", Webhook: "not supported"} {
		_, err := all.Add(t.Context(), Target{Name: "dr", Kind: kind, URL: here.HTTP.URL, ReplicateSSEC: true}, Credentials{User: "u", Password: "p"})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", kind, err, want)
		}
	}
}
