// Reads a JSON array of operations on one partition, and prints Porcupine's verdict: Ok, Illegal or Unknown.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

type operation struct {
	Result   string // "stored" or "conflict" for an append, and "read" for a look-up of the end
	Expected int64
	Values   []string
	End      int64 // as the answer names it
	Called   int64
	Returned int64
}

// The state is the partition's end.
func step(state, input, _ any) (bool, any) {
	end, op := state.(int64), input.(operation)
	switch op.Result {
	case "stored":
		return op.Expected == end && op.End == end+int64(len(op.Values)), op.End
	case "conflict":
		return op.Expected != end && op.End == end, end
	default:
		return op.Result == "read" && op.End == end, end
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
	model := porcupine.Model{Init: func() any { return int64(0) }, Step: step}
	fmt.Println(porcupine.CheckOperationsTimeout(model, history, time.Minute))
}
