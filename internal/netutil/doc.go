// Package netutil identifies loopback addresses and detects dead TCP peers.
package netutil
