// Judge checks with Porcupine that the clients' record of a year of operation is linearizable.
//
//	judge HISTORY PAGE
//
// HISTORY has one JSON object per operation. If no order explains it, the exit code is 1, and PAGE shows why in HTML.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"os"
	"slices"

	"github.com/anishathalye/porcupine"
)

type operation struct {
	Client, Account int
	Kind            string
	Nonce           uint64
	Call, Return    int64
}

// An account's number of accepted transactions, and the highest number of mined ones that a read has shown.
type account struct{ accepted, mined uint64 }

func step(state, input, _ any) (bool, any) {
	now, op := state.(account), input.(operation)
	switch op.Kind {
	case "begin":
		// The history continues an earlier one.
		return true, account{op.Nonce, 0}
	case "send":
		return op.Nonce == now.accepted, account{op.Nonce + 1, now.mined}
	case "pending":
		return op.Nonce == now.accepted, now
	case "latest":
		return now.mined <= op.Nonce && op.Nonce <= now.accepted, account{now.accepted, op.Nonce}
	case "loss":
		// A recovery or a restore has kept only this many transactions.
		return op.Nonce <= now.accepted, account{op.Nonce, min(now.mined, op.Nonce)}
	}
	panic("unknown kind of operation: " + op.Kind)
}

func byAccount(history []porcupine.Operation) [][]porcupine.Operation {
	parts := map[int][]porcupine.Operation{}
	for _, op := range history {
		key := op.Input.(operation).Account
		parts[key] = append(parts[key], op)
	}
	return slices.Collect(maps.Values(parts))
}

func read(path string) (history []porcupine.Operation) {
	file, err := os.Open(path)
	if err != nil {
		log.Fatal(err)
	}
	defer file.Close()
	for decoder := json.NewDecoder(file); decoder.More(); {
		var op operation
		if err := decoder.Decode(&op); err != nil {
			log.Fatal(err)
		}
		history = append(history, porcupine.Operation{ClientId: op.Client, Input: op, Call: op.Call, Return: op.Return})
	}
	return history
}

func main() {
	log.SetFlags(0)
	if len(os.Args) != 3 {
		log.Fatal("usage: judge HISTORY PAGE")
	}
	model := porcupine.Model{
		Partition:         byAccount,
		Init:              func() any { return account{} },
		Step:              step,
		DescribeOperation: func(input, _ any) string { return fmt.Sprintf("%+v", input) },
	}
	history := read(os.Args[1])
	result, info := porcupine.CheckOperationsVerbose(model, history, 0)
	if result == porcupine.Ok {
		fmt.Println(len(history), "operations are linearizable")
		return
	}
	if err := porcupine.VisualizePath(model, info, os.Args[2]); err != nil {
		log.Print(err)
	}
	log.Fatal("the history is not linearizable: see ", os.Args[2])
}
