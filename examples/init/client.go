// Performs the operations of the harness on your system. `harness help clients` describes the protocol.
//
// Change perform to use your driver. Answer "fail" only if the operation certainly did not happen, and "info" when in doubt.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"log"
	"math/rand"
	"net"
	"os"
	"sort"
	"strconv"
	"strings"
	"time"
)

type operation struct {
	ID    int64           `json:"id"`
	F     string          `json:"f"`
	Key   string          `json:"key"`
	Value json.RawMessage `json:"value"`
}

type outcome map[string]any

func perform(address string, timeout time.Duration, op operation) outcome {
	request := "GET " + op.Key
	switch op.F {
	case "write":
		request = fmt.Sprintf("SET %s %s", op.Key, op.Value)
	case "cas":
		var pair [2]int64
		if err := json.Unmarshal(op.Value, &pair); err != nil {
			log.Fatal(err)
		}
		request = fmt.Sprintf("CAS %s %d %d", op.Key, pair[0], pair[1])
	}
	connection, err := net.DialTimeout("tcp", address, timeout)
	if err != nil {
		return outcome{"type": "fail", "error": "no-connection"} // Nothing was sent.
	}
	defer connection.Close()
	connection.SetDeadline(time.Now().Add(timeout))
	fmt.Fprintln(connection, request)
	answer, err := bufio.NewReader(connection).ReadString('\n')
	answer = strings.TrimSpace(answer)
	number, notNumber := strconv.ParseInt(answer, 10, 64)
	switch {
	case err != nil:
		log.Print(err)
	case op.F == "read" && answer == "NONE":
		return outcome{"type": "ok", "value": nil}
	case op.F == "read" && notNumber == nil:
		return outcome{"type": "ok", "value": number}
	case op.F != "read" && answer == "OK":
		return outcome{"type": "ok"}
	case answer == "NOT_LEADER":
		return outcome{"type": "fail", "error": "not-leader"} // The next node is then asked.
	case answer == "MISMATCH":
		return outcome{"type": "fail", "error": "mismatch"}
	}
	return outcome{"type": "info", "error": "no-answer"} // The request may have arrived.
}

func main() {
	var first struct {
		Node      string            `json:"node"`
		Nodes     map[string]string `json:"nodes"`
		AttemptMs int64             `json:"attempt_ms"`
	}
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	if err := input.Decode(&first); err != nil {
		log.Fatal(err)
	}
	// reuse is true because no connection outlives its operation, so a late answer cannot be taken for the next one.
	fmt.Println(`{"type":"ready","reuse":true}`)
	var names []string
	for name := range first.Nodes {
		names = append(names, name)
	}
	sort.Strings(names)
	start := sort.SearchStrings(names, first.Node)
	if first.Node == "" {
		start = rand.Intn(len(names))
	}
	for {
		var op operation
		if input.Decode(&op) != nil {
			return
		}
		var node string
		var answer outcome
		// A follower has done nothing, so the operation can be sent to the next node.
		for asked := range names {
			node = names[(start+asked)%len(names)]
			answer = perform(first.Nodes[node], time.Duration(first.AttemptMs)*time.Millisecond, op)
			if answer["error"] != "not-leader" {
				break
			}
		}
		if first.Node == "" { // A client that is not pinned stays with a node until that node fails.
			start = sort.SearchStrings(names, node)
			if answer["error"] != nil && answer["error"] != "mismatch" {
				start++
			}
		}
		answer["id"], answer["node"] = op.ID, node
		if err := output.Encode(answer); err != nil {
			log.Fatal(err)
		}
	}
}
