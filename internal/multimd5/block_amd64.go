package multimd5

import "golang.org/x/sys/cpu"

func hasLanes() bool { return cpu.X86.HasAVX2 }

// block updates state with data, whose length must be a positive multiple of 64.
//
//go:noescape
func block(state *[4]uint32, data []byte)

// blockLanes is like block, but hashes n bytes of each of eight streams.
//
//go:noescape
func blockLanes(state *[4][lanes]uint32, data *[lanes]*byte, n int)
