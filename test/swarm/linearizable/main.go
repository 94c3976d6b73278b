// Checks histories of lists for linearizability with porcupine. It reads one JSON array of operations for each list from
// standard input, and prints one line for each: Ok, Illegal, or Unknown if the search takes too long.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

const searchLimit = 2 * time.Minute

type operation struct {
	// "write" appends Value and returns Length, "read" returns the last Value or 0, and "list" returns all Values.
	Kind    string
	SentUs  int64
	EndedUs int64
	Value   int64
	Length  int
	Values  []int64
}

// An immutable linked list, so that the states of the search share their common prefix. The empty list has no `previous`.
type list struct {
	previous *list
	last     int64
	length   int
}

func (l *list) with(value int64) *list {
	return &list{previous: l, last: value, length: l.length + 1}
}

func (l *list) equals(other *list) bool {
	for ; l != other; l, other = l.previous, other.previous {
		if l.length != other.length || l.last != other.last {
			return false
		}
	}
	return true
}

var empty = &list{}

func step(state, input, _ any) (bool, any) {
	before, op := state.(*list), input.(operation)
	switch op.Kind {
	case "write":
		return op.Length == before.length+1, before.with(op.Value)
	case "read":
		return op.Value == before.last, before
	case "list":
		read := empty
		for _, value := range op.Values {
			read = read.with(value)
		}
		return read.equals(before), before
	}
	panic("unknown kind of operation: " + op.Kind)
}

func main() {
	model := porcupine.Model{
		Init:  func() any { return empty },
		Step:  step,
		Equal: func(one, other any) bool { return one.(*list).equals(other.(*list)) },
	}
	for decoder := json.NewDecoder(os.Stdin); ; {
		var operations []operation
		if err := decoder.Decode(&operations); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		history := make([]porcupine.Operation, len(operations))
		for i, op := range operations {
			history[i] = porcupine.Operation{Input: op, Call: op.SentUs, Return: op.EndedUs}
		}
		fmt.Println(porcupine.CheckOperationsTimeout(model, history, searchLimit))
	}
}
