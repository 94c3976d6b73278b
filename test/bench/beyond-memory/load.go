// The load generator of the "beyond-memory" benchmarks. It works against any Redis-compatible server, and prints its result as
// JSON. It is written in Go so that it leaves most of the CPU to the server.
package main

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"time"
)

var (
	host    = flag.String("host", "127.0.0.1", "the server's address")
	port    = flag.String("port", "6379", "the server's port")
	name    = flag.String("load", "get", "which load to send")
	keys    = flag.Int64("keys", 1_000_000, "items that the load chooses from: strings, small collections, or batches of elements of large ones")
	seconds = flag.Float64("seconds", 10, "how long to send; a fill ends when it has written its items")
	size    = flag.Int("bytes", 500, "of each string")
	from    = flag.Int64("from", 0, "the first item that a fill writes")
	to      = flag.Int64("to", math.MaxInt64, "the item at which a fill stops, unless -keys is lower")
	rate    = flag.Float64("rate", math.Inf(1), "the most operations a second")
	getRate = flag.Float64("gets", 1000, "the GETs a second of the load \"churn\"")
	ttl     = flag.Int64("ttl", 1, "the seconds for which the keys of the loads \"expiring\" and \"churn\" live")
	period  = flag.Int64("period", 1, "the writes after which a node stores a collection whole, for the loads NAME:age")
	pass    = flag.Int64("pass", 0, "which pass of a load NAME:age this is")
	cursor  = flag.String("cursor", "0", "where the load \"scan\" continues")
	filled  atomic.Int64
)

// The number of elements in a small hash and in a small sorted set.
const fields, members = 10, 200

// The number of large collections of each type, and the number of elements that one fill command adds.
const largeCount, batch = 16, 100

type client struct {
	socket net.Conn
	out    []byte
	in     *bufio.Reader
	random *rand.ChaCha8
	draw   *rand.Rand
	// The number of commands in out.
	pending int
	// Whether to count an empty array reply, or a reply of 0, as a missing key.
	refusesEmpty, refusesZero bool
	result
}

type result struct {
	Commands, Errors, Misses int64
	Seconds, P99Ms, MaxMs    float64
	Cursor                   string
	waitsMs                  []float64
}

type load struct {
	connections, pipeline int
	// Appends the commands of one operation, or returns false at the end of the load.
	add func(c *client) bool
}

var loads = map[string]load{
	"fill": {16, 16, func(c *client) bool {
		i, isDue := nextItem()
		return isDue && c.set(i)
	}},
	"fill-numbered": {4, 4, func(c *client) bool {
		i, isDue := nextItem()
		args := make([][]byte, 0, 2*batch)
		for n := range int64(batch) {
			args = append(args, numberedKey(i*batch+n), c.value(*size))
		}
		return isDue && c.command("MSET", args...)
	}},
	"get-numbered": {50, 1, func(c *client) bool { return c.command("GET", numberedKey(c.uniform())) }},
	"fill-hashes": {16, 4, func(c *client) bool {
		i, isDue := nextItem()
		args := [][]byte{keyOf("hash:", i)}
		for field := range int64(fields) {
			args = append(args, number(field), c.value(100))
		}
		return isDue && c.command("HSET", args...)
	}},
	"fill-sorted-sets": {16, 1, func(c *client) bool {
		i, isDue := nextItem()
		args := [][]byte{keyOf("zset:", i)}
		for range members {
			args = append(args, c.score(), c.member())
		}
		return isDue && c.command("ZADD", args...)
	}},
	"fill-large-hashes": {16, 1, func(c *client) bool {
		i, isDue := nextItem()
		args := [][]byte{keyOf("large-hash:", i%largeCount)}
		for field := range int64(batch) {
			args = append(args, keyOf("field:", i*batch+field), c.value(100))
		}
		return isDue && c.command("HSET", args...)
	}},
	"fill-large-sorted-sets": {16, 1, func(c *client) bool {
		i, isDue := nextItem()
		args := [][]byte{keyOf("large-zset:", i%largeCount)}
		for range batch {
			args = append(args, c.score(), c.member())
		}
		return isDue && c.command("ZADD", args...)
	}},
	"get":          {50, 1, func(c *client) bool { return c.get(c.uniform()) }},
	"get-pipeline": {16, 16, func(c *client) bool { return c.get(c.uniform()) }},
	"get-zipf":     {50, 1, func(c *client) bool { return c.get(c.zipf(*keys)) }},
	"set":          {16, 16, func(c *client) bool { return c.set(c.uniform()) }},
	"mixed-zipf": {50, 1, func(c *client) bool {
		if c.writes() {
			return c.set(c.zipf(*keys))
		}
		return c.get(c.zipf(*keys))
	}},
	"hashes": {50, 1, func(c *client) bool {
		key := keyOf("hash:", c.uniform())
		if c.writes() {
			return c.command("HSET", key, number(c.draw.Int64N(fields)), c.value(100))
		}
		return c.command("HGETALL", key)
	}},
	"sorted-sets": {50, 1, func(c *client) bool { return c.useSortedSet(keyOf("zset:", c.uniform())) }},
	"large-hashes": {50, 1, func(c *client) bool {
		i := c.uniform()
		key, field := keyOf("large-hash:", i%largeCount), keyOf("field:", i*batch+c.draw.Int64N(batch))
		if c.writes() {
			return c.command("HSET", key, field, c.value(100))
		}
		return c.command("HGET", key, field)
	}},
	"large-sorted-sets": {50, 1, func(c *client) bool {
		return c.useSortedSet(keyOf("large-zset:", c.uniform()%largeCount))
	}},
}

// Returns the index of the fill's next item, and false once the fill has reached its end.
func nextItem() (int64, bool) {
	i := *from + filled.Add(1) - 1
	return i, i < min(*to, *keys)
}

func (c *client) useSortedSet(key []byte) bool {
	if c.writes() {
		return c.command("ZADD", key, c.score(), c.member())
	}
	return c.command("ZRANGEBYSCORE", key, c.score(), []byte("+inf"), []byte("LIMIT"), number(0), number(10))
}

const idBytes = 16

// Appends a hexadecimal id for i. Multiplying by a large constant scatters consecutive numbers over the key space.
func appendID(out []byte, i int64) []byte {
	const step = 0x9e3779b97f4a7c15
	var id [idBytes / 2]byte
	binary.BigEndian.PutUint64(id[:], uint64(i)*step)
	return hex.AppendEncode(out, id[:])
}

func keyOf(prefix string, i int64) []byte { return appendID([]byte(prefix), i) }

// Returns keys in ascending order, with one hash tag per MSET batch. Both properties speed up a fill of very many keys.
func numberedKey(i int64) []byte {
	return fmt.Appendf(make([]byte, 0, 32), "user:{%07d}:%06d", i/batch, i%batch)
}

func number(n int64) []byte        { return strconv.AppendInt(nil, n, 10) }
func (c *client) writes() bool     { return c.draw.Uint32()&1 == 0 }
func (c *client) score() []byte    { return number(c.draw.Int64N(1e9)) }
func (c *client) member() []byte   { return keyOf("user:", c.draw.Int64()) }
func (c *client) uniform() int64   { return c.draw.Int64N(*keys) }
func (c *client) get(i int64) bool { return c.command("GET", keyOf("user:", i)) }
func (c *client) set(i int64) bool { return c.command("SET", keyOf("user:", i), c.value(*size)) }

// Draws a key index with a Zipf-like distribution.
// Multiplying by a prime scatters the hot keys, so that they are not adjacent in the fill order.
func (c *client) zipf(of int64) int64 {
	return int64(math.Exp(c.draw.Float64()*math.Log(float64(of)))) * 2654435761 % of
}

// Appends a value that consists of the same random bytes twice, so that it compresses to about half its size.
func (c *client) appendValue(out []byte, length int) []byte {
	start := len(out)
	out = slices.Grow(out, length)[:start+length]
	middle := start + (length+1)/2
	c.random.Read(out[start:middle])
	copy(out[middle:], out[start:middle])
	return out
}

func (c *client) value(length int) []byte { return c.appendValue(nil, length) }

func (c *client) command(name string, args ...[]byte) bool {
	c.pending++
	c.line('*', 1+len(args))
	for _, arg := range append([][]byte{[]byte(name)}, args...) {
		c.line('$', len(arg))
		c.out = append(append(c.out, arg...), '\r', '\n')
	}
	return true
}

func (c *client) line(kind byte, n int) {
	c.out = append(strconv.AppendInt(append(c.out, kind), int64(n), 10), '\r', '\n')
}

func (c *client) skipReplies(count int) {
	for ; count > 0; count-- {
		line := must(c.in.ReadSlice('\n'))
		if line[0] == '+' {
			continue
		}
		length, _ := strconv.Atoi(string(line[1 : len(line)-2]))
		switch line[0] {
		case '-':
			if c.Errors++; c.Errors == 1 {
				log.Printf("%s", line)
			}
		case ':':
			if length == 0 && c.refusesZero {
				c.Misses++
			}
		case '*':
			if length <= 0 && c.refusesEmpty {
				c.Misses++
			}
			count += max(0, length)
		case '$':
			if length < 0 {
				c.Misses++
			} else {
				must(c.in.Discard(length + 2))
			}
		}
	}
}

func connect() *client {
	socket := must(net.Dial("tcp", net.JoinHostPort(*host, *port)))
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], rand.Uint64())
	random := rand.NewChaCha8(seed)
	return &client{socket: socket, in: bufio.NewReaderSize(socket, 1<<16), random: random, draw: rand.New(random)}
}

// Sends the pending commands, and reads their replies.
func (c *client) exchange() (sent time.Time) {
	sent = time.Now()
	must(c.socket.Write(c.out))
	c.skipReplies(c.pending)
	c.out, c.pending = c.out[:0], 0
	return sent
}

func run(what load, until time.Time) result {
	c := connect()
	if *name == "scan" {
		c.scan(until)
		return c.result
	}
	interval := time.Duration(1e9 * float64(what.connections*what.pipeline) / *rate)
	due := time.Now().Add(rand.N(interval + 1))
	for count := what.pipeline; count == what.pipeline && time.Now().Before(until); {
		time.Sleep(time.Until(due))
		due = due.Add(interval)
		for count = 0; count < what.pipeline && what.add(c); {
			count++
		}
		c.record(count, c.exchange())
	}
	return c.result
}

func (c *client) record(count int, sent time.Time) {
	c.waitsMs = append(c.waitsMs, float64(time.Since(sent))/1e6)
	c.Commands += int64(count)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	flag.Parse()
	if *name == "churn" {
		runChurn()
		return
	}
	what, isKnown := loads[*name]
	if !isKnown {
		log.Fatalf("there is no load %s", *name)
	}
	start, results := time.Now(), make(chan result)
	for range what.connections {
		go func() { results <- run(what, start.Add(time.Duration(*seconds*1e9))) }()
	}
	var all result
	for range what.connections {
		one := <-results
		all.Commands, all.Errors, all.Misses = all.Commands+one.Commands, all.Errors+one.Errors, all.Misses+one.Misses
		all.Cursor = one.Cursor
		all.waitsMs = append(all.waitsMs, one.waitsMs...)
	}
	all.Seconds = time.Since(start).Seconds()
	slices.Sort(all.waitsMs)
	all.P99Ms, all.MaxMs = all.waitsMs[len(all.waitsMs)*99/100], slices.Max(all.waitsMs)
	json.NewEncoder(os.Stdout).Encode(all)
}
