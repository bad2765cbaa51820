// Package netns builds a small virtual network on one Linux machine. Each host is a network
// namespace with its own address, attached to a bridge. Packets between any two hosts can be
// dropped in one or both directions.
//
// Everything lives in anonymous network, mount and PID namespaces (see Enter), so it is invisible
// to the machine's network, to /run and to other runs. When the process that entered the namespaces
// exits for any reason, the kernel removes everything in them, including processes. The package
// requires ip (iproute2), iptables, and either root or unprivileged user namespaces.
package netns
