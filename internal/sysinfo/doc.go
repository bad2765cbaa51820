// Package sysinfo reports the process's resource limits and the disks that hold its directories.
package sysinfo
