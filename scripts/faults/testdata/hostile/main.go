// Command hostile prints whether buffer poisoning is enabled in its build.
package main

import (
	"fmt"

	"holdfast/internal/buffer"
)

func main() { fmt.Print(buffer.Poisoning()) }
