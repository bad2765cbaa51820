# Holdfast server configuration; see holdfast-server(1). Restart the server after any change.
#
# Lines that start with "#NAME:" show a setting's default, or an example if it has no default.
# Settings have the same names as the flags of "holdfast server". Flags and environment variables
# override this file.

# Data directories, one per drive, owned by the user holdfast. Required on storage nodes. Put each
# on a separate file system. Use 1 drive, or at least 3.
# Ranges are supported, as in /mnt/disk{1...4}/holdfast
#data:
#  - /mnt/disk1/holdfast

# Directories on SSDs that hold the metadata, if the data directories are on hard disks.
#metadata:
#  - /mnt/ssd1/holdfast

# Overrides the detection of hard disks, which treats ZFS pools and virtual disks as SSDs. Use hdd or
# ssd for all data directories, and DIR=hdd or DIR=ssd for one directory.
#disk-type:
#  - hdd

# The package generates both files on first installation. They must be identical on all nodes of a
# cluster. Back them up, because data encrypted with server-managed keys cannot be recovered without
# the cluster secret.
cluster-secret-file: /etc/holdfast/cluster.secret
credentials-file: /etc/holdfast/credentials

# Directory for the certificates that the server issues. Clients must trust its ca.pem.
certs-dir: /var/lib/holdfast/certs

# Use your own certificate instead. The server reloads these files when they change.
#tls-cert: /etc/holdfast/tls/cert.pem
#tls-key: /etc/holdfast/tls/key.pem

# Listen address for clients. HTTPS and HTTP share the port.
#address: ":9000"

# Domains for virtual-hosted-style requests, such as BUCKET.s3.example.com.
#domain: [s3.example.com]

#region: us-east-1

# Web console at https://NODE:9000/-/console/
#console: false

# OpenID Connect provider for console sign-in, and the role that users assume.
#oidc-issuer: https://id.example.com/realms/staff
#oidc-client-id: holdfast
#oidc-role: arn:aws:iam::123456789012:role/staff

# CA certificates of identity providers, if they have a private CA.
#oidc-ca: /etc/holdfast/identity-ca.pem

# --- Cluster ---

# The other nodes. Ports 9001 (TCP) and 9002 (TCP and UDP) must be open between them.
#join: [node1, node2, node3, node4]

# Number of storage nodes that form the cluster at its first start.
#expect: 4

# Failure domain of this node, for example its rack. Data is spread over zones.
#zone: rack1

# Host name or address at which other nodes reach this one.
#advertise: node1

# How long a drive can be unreachable before its data is rebuilt on other drives.
#repair-after: 15m

# --- Operation ---

# Soft limit for the Go heap. If unset, the server adjusts the limit to its load.
#memory-limit: 2GiB

# File (mode 0600) with the token required to read /-/metrics. If unset, metrics are available only
# from this machine.
#metrics-token-file: /etc/holdfast/metrics.token

# shutdown-delay keeps the server running after the stop signal, so that load balancers can react.
# The systemd unit allows 90 s for shutdown. Raise TimeoutStopSec if you increase either setting by
# more than 30 s.
#shutdown-delay: 0s
#drain-timeout: 20s

# Audit log, with one JSON line per request and per change.
#audit-log: /var/log/holdfast
#audit-log-size: 1GiB
#audit-log-min-coverage: 7d

#log-level: info
#log-format: text
