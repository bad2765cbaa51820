package replicator_test

import (
	"encoding/pem"
	"net/http"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/exchange/client"
	"holdfast/identity/access"
	"holdfast/identity/sigv4"
)

// TestReplicationRequiresKMSDecryptPermission checks that a user who may not decrypt an object
// cannot replicate it to a place where it is readable.
func TestReplicationRequiresKMSDecryptPermission(t *testing.T) {
	a, _ := newSitePair(t, false)
	must(t, a.Keys.Create(t.Context(), "payroll"))
	first := a.Access.FirstAccount().ID
	user := func(name, statements string) sigv4.Credentials {
		t.Helper()
		_, err := a.Access.Create(t.Context(), access.Entity{Kind: access.User, Account: first, Name: name, Tags: []access.Tag{{Key: "team", Value: "external"}},
			Inline: map[string]string{"p": `{"Version":"2012-10-17","Statement":[` + statements + `]}`}})
		must(t, err)
		_, key, err := a.Access.CreateKey(t.Context(), first, name, nil, time.Time{})
		must(t, err)
		return key
	}
	clerk := user("clerk", `{"Effect":"Allow","Action":"s3:*","Resource":"*"}`)
	guest := user("guest", `{"Effect":"Allow","Action":"*","Resource":"*"},{"Effect":"Deny","Action":"kms:Decrypt","Resource":"*","Condition":{"StringEquals":{"aws:PrincipalTag/team":"external"}}}`)
	bookkeeper := user("bookkeeper", `{"Effect":"Allow","Action":["s3:*","kms:Decrypt"],"Resource":"*"}`)
	const rules = `<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role><Rule><ID>all</ID><Priority>1</Priority><Filter/><Status>Enabled</Status>` +
		`<SourceSelectionCriteria><SseKmsEncryptedObjects><Status>Enabled</Status></SseKmsEncryptedObjects></SourceSelectionCriteria><DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication>` +
		`<Destination><Bucket>arn:aws:s3:::bucket</Bucket><EncryptionConfiguration><ReplicaKmsKeyID>key</ReplicaKmsKeyID></EncryptionConfiguration></Destination></Rule></ReplicationConfiguration>`
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.HTTP.Certificate().Raw}))
	for _, row := range []struct {
		by           sigv4.Credentials
		key, version string
		want         string
	}{{clerk, "payroll", "1", "FAILED"}, {clerk, "", "2", "COMPLETED"}, {root, "payroll", "3", "COMPLETED"}, {guest, "payroll", "4", "FAILED"}, {bookkeeper, "payroll", "5", "COMPLETED"}} {
		to, err := client.New(a.HTTP.URL, ca, "us-east-1", row.by, 1)
		must(t, err)
		_, err = to.DoDocument(t.Context(), http.MethodPut, "bucket", "", map[string][]string{"replication": {""}}, []byte(rules))
		must(t, err)
		sse, err := encrypt.NewSSEKMS(row.key, nil)
		must(t, err)
		a.put(t, row.version, "salaries", minio.PutObjectOptions{ServerSideEncryption: sse})
		a.waitForStatus(t, row.version, row.want, minio.StatObjectOptions{})
	}
}
