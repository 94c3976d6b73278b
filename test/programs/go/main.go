// Runs one of the go-redis test programs. test/programs/programs.ts describes the rules that they follow.
package main

import (
	"context"
	"fmt"
	"math/rand"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

var ctx = context.Background()

var programs = map[string]func(*redis.Client){
	"large-blobs":    largeBlobs,
	"page-cache":     pageCache,
	"score-rollup":   scoreRollup,
	"json-documents": jsonDocuments,
	"event-stream":   eventStream,
	"mass-expiry":    massExpiry,
}

func main() {
	programs[os.Args[1]](connect())
}

func connect() *redis.Client {
	options := redis.Options{Addr: "127.0.0.1:" + os.Getenv("PORT")}
	if seconds := os.Getenv("TIMEOUT"); seconds != "" {
		options.ReadTimeout = must(time.ParseDuration(seconds + "s"))
	}
	client := redis.NewClient(&options)
	client.AddHook(strictHook{})
	return client
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func scaled(count int) int {
	return max(1, int(float64(count)*must(strconv.ParseFloat(os.Getenv("SCALE"), 64))))
}

func blob(seed, size int) []byte {
	bytes := make([]byte, size)
	rand.New(rand.NewSource(int64(seed))).Read(bytes)
	return bytes
}

// inParallel returns the sum of the workers' results.
func inParallel(count int, work func(worker int) int) int {
	results := make(chan int)
	for worker := range count {
		go func() { results <- work(worker) }()
	}
	sum := 0
	for range count {
		sum += <-results
	}
	return sum
}

// meanwhile repeats step in the background until the returned function is called.
func meanwhile(step func()) (stop func()) {
	over := make(chan struct{})
	var running sync.WaitGroup
	running.Add(1)
	go func() {
		defer running.Done()
		for {
			select {
			case <-over:
				return
			default:
				step()
			}
		}
	}()
	return func() {
		close(over)
		running.Wait()
	}
}

// inPipelines sends the commands for 0 to count-1, a thousand at a time.
func inPipelines(client *redis.Client, count int, add func(pipe redis.Pipeliner, i int)) {
	for start := 0; start < count; start += 1000 {
		pipe := client.Pipeline()
		for i := start; i < min(count, start+1000); i++ {
			add(pipe, i)
		}
		must(pipe.Exec(ctx))
	}
}

// strictHook exits the program on a timeout or a closed connection, which go-redis would otherwise hide by retrying.
type strictHook struct{}

func (strictHook) DialHook(next redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		return strictConn{must(next(ctx, network, address)).(*net.TCPConn)}, nil
	}
}

func (strictHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (strictHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

type strictConn struct{ *net.TCPConn }

func (conn strictConn) Read(bytes []byte) (int, error) {
	return must(conn.TCPConn.Read(bytes)), nil
}

func (conn strictConn) Write(bytes []byte) (int, error) {
	return must(conn.TCPConn.Write(bytes)), nil
}
