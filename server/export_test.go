package server

// Internal constants exported for the tests in package server_test.
const (
	ClusterFile = clusterFileName
	StopLimit   = replicasLimit
)

// IsMountPoint exports isMountPoint for tests.
func Mounted(path string) bool { return mounted(path) }

// MountPoint exports mountPoint for tests.
func MountPoint(path string) string { return mountPoint(path) }
