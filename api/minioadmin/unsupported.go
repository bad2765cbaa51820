package minioadmin

import (
	"net/http"
	"strings"
)

// Advice that several routes share.
const (
	adviceStatus = `Run "holdfast admin status".`
	adviceConfig = `Holdfast reads its settings from flags, environment variables or a file: see "holdfast server --help". ` +
		`To add an event target such as notify_webhook, run "holdfast admin target add", which needs no restart, ` +
		`or set the MINIO_NOTIFY_* variables and start the server with --minio-compatible.`
	adviceBundle = `Run "holdfast admin bundle" to collect logs, metrics and profiles.`
	adviceBatch  = `Holdfast has no batch jobs. To copy objects, use "holdfast admin import" or "holdfast admin replication". ` +
		`To expire objects, use "mc ilm rule add". To rotate keys, see "holdfast admin master-key --help".`
	adviceTiers    = `Holdfast has no storage tiers. To copy a bucket to another store, see "holdfast admin replication --help".`
	adviceLDAP     = `Configure LDAP with the --ldap-* flags of "holdfast server", or with the MINIO_IDENTITY_LDAP_* variables and --minio-compatible.`
	adviceLocks    = `Holdfast does not lock objects. To find slow requests, run "holdfast admin trace".`
	adviceSessions = `Holdfast does not store sessions. To end the sessions of a user, run "holdfast admin user disable".`
)

// equivalents lists the Holdfast equivalents of the calls that are not implemented. The first entry
// whose prefix matches the route applies.
var equivalents = []struct{ prefix, advice string }{
	{"service", `Restart or stop Holdfast with its service manager, such as systemd or Docker. ` +
		`Users, policies and the event targets of "holdfast admin target add" take effect without a restart.`},
	{"update", `Install the new release on each node, and see "holdfast admin upgrade --help".`},
	{"config", adviceConfig}, {"get-config", adviceConfig}, {"set-config", adviceConfig}, {"del-config", adviceConfig},
	{"help-config", adviceConfig}, {"list-config", adviceConfig}, {"clear-config", adviceConfig}, {"restore-config", adviceConfig},
	{"heal", `Holdfast repairs data automatically. Run "holdfast admin repair status" to follow it, or "holdfast admin scrub start" to verify all data.`},
	{"background-heal", `Holdfast repairs data automatically. Run "holdfast admin repair status".`},
	{"pools", `Holdfast has no pools. To remove hardware, run "holdfast admin drive drain" or "holdfast admin node drain".`},
	{"rebalance", `Holdfast rebalances automatically. See "holdfast admin rebalance --help".`},
	{"storageinfo", adviceStatus},
	{"metrics", `Run "holdfast admin jobs" for the background jobs, or read the Prometheus metrics at /-/metrics.`},
	{"accountinfo", `Run "holdfast admin usage" or "holdfast admin user show".`},
	{"log", `Holdfast logs to standard error. ` + adviceBundle},
	{"profil", adviceBundle}, {"healthinfo", adviceBundle}, {"obdinfo", adviceBundle}, {"inspect-data", adviceBundle},
	{"speedtest", `Run "holdfast admin speedtest".`},
	{"top/locks", adviceLocks}, {"force-unlock", adviceLocks},
	{"kms", `See "holdfast admin master-key --help".`},
	{"idp-config/ldap", adviceLDAP}, {"idp/ldap", adviceLDAP},
	{"idp", `Start the server with --oidc-issuer, or see "holdfast admin oidc --help".`},
	{"temporary-account-info", adviceSessions}, {"revoke-tokens", adviceSessions},
	{"export-iam", `To copy users to another cluster, run "holdfast admin import users" there.`},
	{"import-iam", `Run "holdfast admin import users", which reads the users from the running MinIO server.`},
	{"export-bucket-metadata", `To copy buckets with their settings to another cluster, run "holdfast admin import start" there.`},
	{"import-bucket-metadata", `Run "holdfast admin import start", which copies buckets with their settings from the running MinIO server.`},
	{"site-replication", `Holdfast replicates individual buckets. Use "mc replicate add", or see "holdfast admin replication --help".`},
	{"tier", adviceTiers},
	{"start-job", adviceBatch}, {"list-job", adviceBatch}, {"status-job", adviceBatch}, {"describe-job", adviceBatch},
	{"cancel-job", adviceBatch}, {"generate-job", adviceBatch}, {"list-supported-job", adviceBatch},
}

// unsupportedCallError returns the error for a call that is not implemented. Clients do not retry a
// request after its status, 501.
func unsupportedCallError(r *http.Request, route string) error {
	advice := `See "holdfast admin --help".`
	for _, e := range equivalents {
		if strings.HasPrefix(route, e.prefix) {
			advice = e.advice
			break
		}
	}
	return newAPIError(http.StatusNotImplemented, "NotImplemented", "This server is Holdfast, which does not implement the MinIO admin call %s %s. %s", r.Method, r.URL.Path, advice)
}
