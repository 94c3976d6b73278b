// The loads of the benchmarks "shapes" and "expiry-cpu". Each data shape has four: NAME:fill, NAME:age, NAME:write and NAME:read.
// Commands are encoded straight into the output buffer, because the generator shares its cores with the server.
package main

import (
	"log"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// An operation appends the commands for one key.
type operation func(c *client, key int64)

const (
	day                              = 86400
	elementBytes                     = 100
	sessionBytes, pageBytes          = 500, 8000
	feedLength, timelineLength, tags = 100, 200, 200
)

// The id of the newest timeline event. It starts at the current time in microseconds, so it exceeds the ids of all earlier runs.
var lastEvent atomic.Int64

func init() {
	lastEvent.Store(time.Now().UnixMicro())
	get := func(c *client, key int64) { c.begin("GET", key, 0) }
	addHashes("profiles", 50)
	addHashes("records", 10)
	addShape("timelines", fillTimeline, advanceTimeline, firstTwenty("ZREVRANGE"))
	addShape("feeds", fillFeed, advanceFeed, firstTwenty("LRANGE"))
	addShape("sessions", setSession, setSession, get)
	addShape("mixed", setMixed, setMixed, get)
	addShape("pages", setPage, renewPage, get)
	addShape("tags", fillTags, replaceTag, func(c *client, key int64) { c.begin("SMEMBERS", key, 0) })
	loads["expiring"] = fillWith(func(c *client, key int64) { c.begin("SETEX", key, 2).integer(*ttl).filler(*size) })
	loads["delete"] = fillWith(func(c *client, key int64) { c.begin("DEL", key, 0) })
	loads["scan"] = load{connections: 1}
}

func addShape(name string, fill, write, read operation) {
	loads[name+":fill"], loads[name+":write"], loads[name+":read"] = fillWith(fill), drawFor(write), drawFor(read)
	loads[name+":age"] = fillWith(ageWith(write))
}

// Builds a NAME:age load. Over all passes, each key is written (key % period) times. ../shapes/shapes.ts explains why.
func ageWith(write operation) operation {
	const writesPerPass = 4
	return func(c *client, key int64) {
		for range min(writesPerPass, key%*period-*pass*writesPerPass) {
			write(c, key)
		}
	}
}

func fillWith(fill operation) load {
	return load{16, 8, func(c *client) bool {
		key, isDue := nextItem()
		if isDue {
			fill(c, key)
		}
		return isDue
	}}
}

func drawFor(use operation) load {
	return load{16, 8, func(c *client) bool {
		c.refusesEmpty = true
		use(c, c.uniform())
		return true
	}}
}

func addHashes(name string, fieldCount int) {
	names := make([]string, fieldCount)
	for i := range names {
		names[i] = "f" + strconv.Itoa(i)
	}
	fill := func(c *client, key int64) {
		c.begin("HSET", key, 2*fieldCount)
		for _, field := range names {
			c.word(field).filler(elementBytes)
		}
	}
	write := func(c *client, key int64) {
		c.begin("HSET", key, 2).word(names[c.draw.IntN(fieldCount)]).filler(elementBytes)
	}
	addShape(name, fill, write, func(c *client, key int64) { c.begin("HGETALL", key, 0) })
}

func setSession(c *client, key int64) { c.begin("SETEX", key, 2).integer(day).filler(sessionBytes) }
func setPage(c *client, key int64)    { c.begin("SETEX", key, 2).integer(day).filler(pageBytes) }

func setMixed(c *client, key int64) {
	if key%100 == 0 {
		setPage(c, key)
	} else {
		setSession(c, key)
	}
}

func renewPage(c *client, key int64) {
	c.refusesZero = true
	c.begin("EXPIRE", key, 1).integer(day)
}

func fillFeed(c *client, key int64) {
	c.begin("RPUSH", key, feedLength)
	for range feedLength {
		c.filler(elementBytes)
	}
}

func advanceFeed(c *client, key int64) {
	c.begin("LPUSH", key, 1).filler(elementBytes)
	c.begin("LTRIM", key, 2).integer(0).integer(feedLength - 1)
}

func fillTimeline(c *client, key int64) {
	c.begin("ZADD", key, 2*timelineLength)
	for event := key * timelineLength; event < (key+1)*timelineLength; event++ {
		c.integer(event).longID(event)
	}
}

func advanceTimeline(c *client, key int64) {
	c.refusesZero = true
	event := lastEvent.Add(1)
	c.begin("ZADD", key, 2).integer(event).longID(event)
	c.begin("ZREMRANGEBYRANK", key, 2).integer(0).integer(0)
}

func fillTags(c *client, key int64) {
	c.begin("SADD", key, tags)
	for i := range int64(tags) {
		c.longID(key*tags + i)
	}
}

func replaceTag(c *client, key int64) {
	tag := key*tags + c.draw.Int64N(tags)
	c.begin("SREM", key, 1).longID(tag)
	c.begin("SADD", key, 1).longID(tag)
}

func firstTwenty(command string) operation {
	return func(c *client, key int64) { c.begin(command, key, 2).integer(0).integer(19) }
}

// Starts a command that has argCount arguments after its key.
func (c *client) begin(command string, key int64, argCount int) *client {
	c.pending++
	c.line('*', 2+argCount)
	c.word(command).line('$', idBytes)
	return c.endWord(appendID(c.out, key))
}

func (c *client) endWord(out []byte) *client {
	c.out = append(out, '\r', '\n')
	return c
}

func (c *client) word(text string) *client {
	c.line('$', len(text))
	return c.endWord(append(c.out, text...))
}

func (c *client) integer(n int64) *client {
	var digits [20]byte
	return c.word(string(strconv.AppendInt(digits[:0], n, 10)))
}

// Appends a member of 48 hexadecimal digits.
func (c *client) longID(n int64) *client {
	c.line('$', 3*idBytes)
	return c.endWord(appendID(appendID(appendID(c.out, n), ^n), 3*n))
}

func (c *client) filler(length int) *client {
	c.line('$', length)
	return c.endWord(c.appendValue(c.out, length))
}

// Runs SCAN from the flag -cursor until the deadline, wrapping around at the end. Each returned key counts as one command.
func (c *client) scan(until time.Time) {
	readLine := func() string { return strings.TrimSpace(must(c.in.ReadString('\n'))) }
	for c.Cursor = *cursor; time.Now().Before(until); {
		c.out = c.out[:0]
		c.command("SCAN", []byte(c.Cursor), []byte("COUNT"), number(1000))
		sent := time.Now()
		must(c.socket.Write(c.out))
		if header := readLine(); header != "*2" {
			log.Fatalf("SCAN replied %s", header)
		}
		readLine()
		c.Cursor = readLine()
		keyCount := must(strconv.Atoi(readLine()[1:]))
		c.skipReplies(keyCount)
		c.record(keyCount, sent)
	}
}
