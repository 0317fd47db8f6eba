// Prints each argument's nanoseconds on a line, or "refused".
package main

import (
	"fmt"
	"os"
	"time"
)

func main() {
	for _, text := range os.Args[1:] {
		if duration, err := time.ParseDuration(text); err == nil {
			fmt.Println(duration.Nanoseconds())
		} else {
			fmt.Println("refused")
		}
	}
}
