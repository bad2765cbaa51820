package helm

import (
	"testing"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The Prometheus Operator rejects a ServiceMonitor that references a missing key.
func TestServiceMonitorUsesCAOnlyIfSecretHasIt(t *testing.T) {
	for _, c := range []struct{ secret, ca, want string }{{"own", "PEM", "ca.crt"}, {"own", "", "tls.crt"}, {"unrelated", "PEM", "tls.crt"}} {
		secret := &core.Secret{ObjectMeta: meta.ObjectMeta{Name: c.secret, Namespace: "storage"}, Data: map[string][]byte{"tls.crt": []byte("PEM")}}
		if c.ca != "" {
			secret.Data["ca.crt"] = []byte(c.ca)
		}
		r := render(t, values(t, "", "tls.secret=own", "monitoring.serviceMonitor.enabled=true"), secret)
		if got := r.monitors["holdfast"].Spec.Endpoints[0].TLSConfig.CA.Secret; got.Name != "own" || got.Key != c.want {
			t.Errorf("%+v: the CA is %s in %s", c, got.Key, got.Name)
		}
	}
}
