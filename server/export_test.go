package server

// Internal constants exported for the tests in package server_test.
const (
	ClusterFile        = clusterFileName
	ReplicaStopTimeout = replicaStopTimeout
)

// IsMountPoint exports isMountPoint for tests.
func IsMountPoint(path string) bool { return isMountPoint(path) }

// MountPoint exports mountPoint for tests.
func MountPoint(path string) string { return mountPoint(path) }
