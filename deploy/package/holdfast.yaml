# Settings of the Holdfast server: holdfast-server(1). Restart the server after a change.
#
# A line that begins with "#NAME:" shows a setting with its default, or an example where it has none.
# The names are those of the flags of "holdfast server". Flags and environment variables override this file.

# Data directories, one per drive, owned by the user holdfast. Required on a node that stores data.
# Each belongs on a file system of its own. Use 1 drive, or 3 or more; ranges work: /mnt/disk{1...4}/holdfast
#data:
#  - /mnt/disk1/holdfast

# The package made both files when it was first installed. All nodes of a cluster need the same two files.
# Keep copies elsewhere: without the cluster secret, nobody can open what the server encrypted itself.
cluster-secret-file: /etc/holdfast/cluster.secret
credentials-file: /etc/holdfast/credentials

# Certificates that the server issues. Clients trust ca.pem in this directory.
certs-dir: /var/lib/holdfast/certs

# A certificate of your own instead. The server reads changed files again.
#tls-cert: /etc/holdfast/tls/cert.pem
#tls-key: /etc/holdfast/tls/key.pem

# Address for clients, HTTPS and HTTP on one port.
#address: ":9000"

# Host name below which the first label is a bucket: BUCKET.s3.example.com
#domain: [s3.example.com]

#region: us-east-1

# Web console at https://NODE:9000/-/console/
#console: false

# Identity provider (OpenID Connect) that people sign in to the console with, and the role that they assume.
#oidc-issuer: https://id.example.com/realms/staff
#oidc-client-id: holdfast
#oidc-role: arn:aws:iam::123456789012:role/staff

# CA certificates of identity providers, if they have a private CA.
#oidc-ca: /etc/holdfast/identity-ca.pem

# --- Cluster ---

# The other nodes. Ports 9001 (TCP) and 9002 (TCP and UDP) must be open between them.
#join: [node1, node2, node3, node4]

# Number of nodes with drives that form the cluster at its first start.
#expect: 4

# Failure domain of this node, for example its rack. Data is spread over zones.
#zone: rack1

# Host name or address at which other nodes reach this one.
#advertise: node1

# Time after which the data of an unreachable drive is rebuilt on others.
#repair-after: 15m

# --- Operation ---

# Soft limit of the Go heap. Without it the server adapts the limit to its load.
#memory-limit: 2GiB

# Token that /-/metrics asks of every client, in a file with mode 0600. Without one, only this machine can read metrics.
#metrics-token-file: /etc/holdfast/metrics.token

# Time between the signal to stop and the end of service, for load balancers to notice.
# The service unit allows 90 s for a stop: raise TimeoutStopSec if you raise either of these by more than 30 s.
#shutdown-delay: 0s
#drain-timeout: 20s

# Who did what: a JSON line for each request and each change.
#audit-log: /var/log/holdfast
#audit-log-size: 1GiB
#audit-log-min-coverage: 7d

#log-level: info
#log-format: text
