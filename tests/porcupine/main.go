// Checks a history that `balsa chaos` has exported with porcupine: of a user's register, or of the stores' keys.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

type object = map[string]any

// What was in the register before the history.
const unknown = "?"

// A register's key, and the value that an operation writes or has read.
type access struct{ key, written, read string }

func ofUser(input object, output any) access {
	found := access{key: fmt.Sprint(input["key"])}
	if input["f"] == "write" {
		found.written = fmt.Sprint(input["value"])
	} else if output != nil {
		found.read = fmt.Sprint(output.(object)["value"])
	}
	return found
}

func ofStore(input object, output any) access {
	op := input["then"].([]any)[0].(object)
	key, isPut := op["put"].(string)
	if !isPut {
		key = op["range"].(string)
	}
	found := access{key: key}
	result, _ := output.(object)
	answers, _ := result["answers"].([]any)
	if isPut && (output == nil || len(answers) > 0 && answers[0] == "put") {
		found.written = op["value"].(string)
	} else if len(answers) > 0 {
		found.read = "absent"
		for _, entry := range answers[0].([]any) {
			found.read = entry.(object)["value"].(string)
		}
	}
	return found
}

func main() {
	var operations []porcupine.Operation
	text, err := os.ReadFile(os.Args[1])
	if err == nil {
		err = json.Unmarshal(text, &operations)
	}
	if err != nil {
		log.Fatal(err)
	}
	wasRead := map[string]bool{}
	for index, operation := range operations {
		convert := ofUser
		if operation.Input.(object)["f"] == nil {
			convert = ofStore
		}
		found := convert(operation.Input.(object), operation.Output)
		operations[index].Input, wasRead[found.read] = found, true
	}
	// An operation without an answer that no read has seen can come after all others. Leaving it out shortens the search.
	operations = slices.DeleteFunc(operations, func(operation porcupine.Operation) bool {
		written := operation.Input.(access).written
		return operation.Output == nil && written != "" && !wasRead[written]
	})
	model := porcupine.Model{
		Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
			keys := map[string][]porcupine.Operation{}
			for _, operation := range history {
				key := operation.Input.(access).key
				keys[key] = append(keys[key], operation)
			}
			return slices.Collect(maps.Values(keys))
		},
		Init: func() any { return unknown },
		Step: func(state, input, _ any) (bool, any) {
			found := input.(access)
			if found.written != "" {
				return true, found.written
			}
			if found.read == "" {
				return true, state
			}
			return state == unknown || state == found.read, found.read
		},
	}
	fmt.Println(porcupine.CheckOperationsTimeout(model, operations, time.Minute))
}
