// Client for my-system. Replace the requests with calls to your system's own library.
//
// The client reads one operation per line, and answers each with one line. Logs go to stderr.
package main

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"strconv"
	"time"
)

type operation struct {
	F     string
	Key   string
	Value json.RawMessage
	Node  struct{ Address string }
}

type answer struct {
	Type  string          `json:"type"` // "ok", "fail" (certainly no effect) or "info" (unknown)
	Value json.RawMessage `json:"value,omitempty"`
	Error string          `json:"error,omitempty"`
	Node  string          `json:"node,omitempty"` // the one that has answered; "unknown" if the library does not tell
}

var client = http.Client{Timeout: time.Second}

func execute(op operation) answer {
	method, body := http.MethodGet, []byte(nil)
	if op.F == "write" {
		method, body = http.MethodPut, op.Value
	}
	url := "http://" + op.Node.Address + ":" + os.Args[1] + "/" + op.Key
	request, err := http.NewRequest(method, url, bytes.NewReader(body))
	if err != nil {
		panic(err) // a mistake of this program, which ends the run
	}
	response, err := client.Do(request)
	if err != nil {
		return answer{Type: "info", Error: "no-response"}
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != 200 && response.StatusCode != 404 {
		return answer{Type: "info", Error: strconv.Itoa(response.StatusCode)}
	}
	result := struct{ Value json.RawMessage }{json.RawMessage("null")}
	if err := json.Unmarshal(text, &result); err != nil {
		panic(err)
	}
	return answer{Type: "ok", Value: result.Value, Node: op.Node.Address}
}

func main() {
	operations, answers := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var op operation
		if err := operations.Decode(&op); err == io.EOF {
			return
		} else if err != nil {
			panic(err)
		}
		if err := answers.Encode(execute(op)); err != nil {
			panic(err)
		}
	}
}
