package sysinfo

import (
	"os"
	"slices"
)

// InContainer reports whether this process runs in a container of Docker, Podman or Kubernetes.
func InContainer() bool {
	return os.Getenv("KUBERNETES_SERVICE_HOST") != "" || slices.ContainsFunc([]string{"/.dockerenv", "/run/.containerenv"}, func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	})
}
