//go:build !amd64

package main

func disableAVX512() {}
