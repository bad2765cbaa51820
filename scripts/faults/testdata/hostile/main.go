// Command hostile prints whether its buffer pool detects use after release.
package main

import (
	"fmt"

	"holdfast/internal/buffer"
)

func main() { fmt.Print(buffer.Hostile()) }
