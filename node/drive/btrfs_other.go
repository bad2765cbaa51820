//go:build !linux

package drive

import (
	"errors"

	"holdfast/internal/vfs"
)

func isBtrfs(string) bool { return false }

func startBtrfsCommit(string) {}

func commitBtrfsQuota(string, string) {}

func btrfsQgroup(string) (string, error) { return "", errors.ErrUnsupported }

func limitByQgroup(space vfs.Space, _ string) (vfs.Space, error) { return space, nil }
