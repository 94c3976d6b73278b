// The load "churn" writes new keys with a TTL, and reads keys that have not expired yet. It prints one line of JSON each second.
package main

import (
	"encoding/json"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"time"
)

const (
	churnWriters, churnPipeline, churnReaders = 8, 8, 50
	// Kvrocks rounds expiry times to whole seconds, so the readers avoid keys that are this close to expiring.
	expiryMargin = 2 * time.Second
)

type churnReport struct {
	// The seconds since the load started.
	Seconds                       float64
	Written, Gets, Errors, Misses int64
	// The number of keys that were written less than one TTL ago.
	Live int64
	// The latency of each GET since the previous report.
	WaitsUs []int64
}

type churn struct {
	sync.Mutex
	churnReport
	// For each writer, the send times of its acknowledged pipelines.
	sent [churnWriters][]time.Time
}

func churnKey(writer, pipeline, index int) int64 {
	return int64((pipeline*churnWriters+writer)*churnPipeline + index)
}

// Calls step at a steady rate, and catches up after a delay.
func repeat(perSecond float64, step func()) {
	interval := time.Duration(1e9 / perSecond)
	for due := time.Now().Add(rand.N(interval + 1)); ; due = due.Add(interval) {
		time.Sleep(time.Until(due))
		step()
	}
}

// Returns the index of the writer's oldest pipeline whose keys have not expired by the given time. The caller must hold the lock.
func (h *churn) firstLive(writer int, at time.Time) int {
	first, _ := slices.BinarySearchFunc(h.sent[writer], at.Add(-time.Duration(*ttl)*time.Second), time.Time.Compare)
	return first
}

func (h *churn) write(writer int) {
	c, pipeline := connect(), 0
	repeat(*rate/(churnWriters*churnPipeline), func() {
		for index := range churnPipeline {
			c.begin("SETEX", churnKey(writer, pipeline, index), 2).integer(*ttl).filler(*size)
		}
		pipeline++
		sent := c.exchange()
		h.Lock()
		defer h.Unlock()
		h.sent[writer] = append(h.sent[writer], sent)
		h.Written, h.Errors, c.Errors = h.Written+churnPipeline, h.Errors+c.Errors, 0
	})
}

func (h *churn) read() {
	c := connect()
	repeat(*getRate/churnReaders, func() {
		writer := c.draw.IntN(churnWriters)
		h.Lock()
		first, end := h.firstLive(writer, time.Now().Add(expiryMargin)), len(h.sent[writer])
		h.Unlock()
		if first == end {
			return
		}
		pipeline := first + c.draw.IntN(end-first)
		c.begin("GET", churnKey(writer, pipeline, c.draw.IntN(churnPipeline)), 0)
		wait := time.Since(c.exchange())
		h.Lock()
		defer h.Unlock()
		// Count a miss only if the key is still live, because it may have expired during a slow GET.
		if pipeline >= h.firstLive(writer, time.Now().Add(expiryMargin/2)) {
			h.Misses += c.Misses
		}
		h.Gets, h.Errors, c.Errors, c.Misses = h.Gets+1, h.Errors+c.Errors, 0, 0
		h.WaitsUs = append(h.WaitsUs, wait.Microseconds())
	})
}

func runChurn() {
	var h churn
	start := time.Now()
	for writer := range churnWriters {
		go h.write(writer)
	}
	for range churnReaders {
		go h.read()
	}
	for second := 1; second <= int(*seconds); second++ {
		time.Sleep(time.Until(start.Add(time.Duration(second) * time.Second)))
		h.Lock()
		report := h.churnReport
		h.WaitsUs = nil
		for writer, sent := range h.sent {
			report.Live += int64(churnPipeline * (len(sent) - h.firstLive(writer, time.Now())))
		}
		h.Unlock()
		report.Seconds = time.Since(start).Seconds()
		json.NewEncoder(os.Stdout).Encode(report)
	}
}
