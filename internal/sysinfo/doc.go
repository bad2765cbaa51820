// Package sysinfo reports the process's memory limit and the disks that hold its directories.
package sysinfo
