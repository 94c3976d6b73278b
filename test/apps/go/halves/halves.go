// Package halves has the code that the Go applications share: the runner's protocol, and waiting with a deadline.
package halves

import (
	"bufio"
	"fmt"
	"os"
	"time"
)

func Must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func Expect(found, wanted any) {
	if fmt.Sprint(found) != fmt.Sprint(wanted) {
		panic(fmt.Sprintf("found %v, wanted %v", found, wanted))
	}
}

func Until(what string, isTrue func() bool) {
	for deadline := time.Now().Add(30 * time.Second); !isTrue(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			panic("waited in vain for " + what)
		}
	}
}

// WriteThroughKill reports that the first half is done, makes a write while the leader is killed, and checks its effect.
// write sends a request that contains `in-flight`. count returns how often that write has taken effect.
func WriteThroughKill(write func() error, count func() (int64, error)) {
	input := bufio.NewReader(os.Stdin)
	fmt.Println("half done")
	Must(input.ReadString('\n'))
	err := write()
	if err == nil {
		fmt.Println("write ok")
	} else {
		fmt.Println("write failed:", err)
	}
	Must(input.ReadString('\n'))
	Until("a connection", func() bool { _, err := count(); return err == nil })
	if err != nil {
		Expect(Must(count()), 0)
		Expect(write(), nil)
	}
	Expect(Must(count()), 1)
}
