// Reads a JSON array of operations on one partition, and prints Porcupine's verdict: Ok, Illegal or Unknown.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"
	"reflect"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

type operation struct {
	Result   string // "stored" or "conflict" for an append, and "read" for a look-up of the end
	Expected int64
	Values   []string // each ends with "=" and its key, if it has one
	End      int64    // as the answer names it
	Called   int64
	Returned int64
	OnKeys   bool `json:"on_keys"`
}

type partition struct {
	end     int64
	keyEnds map[string]int64 // the offset after each key's latest record
}

func store(before partition, op operation) (bool, partition) {
	legal := op.Expected == before.end || (op.OnKeys && op.Expected < before.end)
	after := partition{before.end, map[string]int64{}}
	for key, end := range before.keyEnds {
		after.keyEnds[key] = end
	}
	for _, value := range op.Values {
		_, key, _ := strings.Cut(value, "=")
		legal = legal && before.keyEnds[key] <= op.Expected
		after.end++
		after.keyEnds[key] = after.end
	}
	return legal && op.End == after.end, after
}

func step(state, input, _ any) (bool, any) {
	now, op := state.(partition), input.(operation)
	switch op.Result {
	case "stored":
		return store(now, op)
	case "conflict": // A leader may have forgotten the keys, but must accept a writer at the end.
		return op.Expected != now.end && op.End == now.end, now
	default:
		return op.Result == "read" && op.End == now.end, now
	}
}

func main() {
	var operations []operation
	if err := json.NewDecoder(os.Stdin).Decode(&operations); err != nil {
		log.Fatal(err)
	}
	var history []porcupine.Operation
	for _, op := range operations {
		history = append(history, porcupine.Operation{Input: op, Call: op.Called, Return: op.Returned})
	}
	model := porcupine.Model{Init: func() any { return partition{} }, Step: step, Equal: reflect.DeepEqual}
	fmt.Println(porcupine.CheckOperationsTimeout(model, history, time.Minute))
}
