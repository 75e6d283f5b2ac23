// A server that hands out unique IDs, with a switch for each flaw. Its nodes never talk to each other.
//
// Usage: server FOLDER ID FLAW JOINS
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// True if a crash has interrupted the creation of a file.
func isTorn(name string) bool {
	content, err := os.ReadFile(name)
	return err == nil && len(content) == 0
}

func main() {
	must(0, os.Chdir(os.Args[1]))
	id, flaw, joins := must(strconv.Atoi(os.Args[2])), os.Args[3], os.Args[4] == "true"
	if flaw == "panics-when-it-joins" && joins {
		if file, err := os.OpenFile("joined", os.O_CREATE|os.O_EXCL, 0o600); err == nil {
			must(0, file.Close())
			time.AfterFunc(time.Second, func() { panic("the snapshot is missing") })
		}
	}
	isLeaderless := flaw == "leaderless" && isTorn("founded")
	if flaw == "leaderless" && !isLeaderless {
		must(0, os.WriteFile("founded", []byte("yes"), 0o600))
	}
	// These flaws need a crash in the middle of the checkpoint.
	damage := ""
	if isTorn("checkpoint") {
		damage = flaw
	}
	file := must(os.OpenFile("counter", os.O_RDWR|os.O_CREATE, 0o600))
	count, _ := strconv.Atoi(string(must(os.ReadFile("counter"))))
	// A search could cut the power at this call of a restart. Its finding would then need a kill as well.
	if flaw != "no-sync" || count == 0 {
		must(0, must(os.Open(".")).Sync())
	}
	if flaw == "two-panics" && count > 0 {
		fmt.Printf([]string{"panic: page %d is torn\n", "panic: segment %d is missing\n"}[id%2], count)
	}
	if flaw == "another-panic" && count > 0 {
		fmt.Println("panic: the index is empty")
	}
	if flaw == "exits-at-a-restart" && count > 0 && os.Mkdir("exited", 0o700) == nil {
		log.Fatal("the counter is corrupt")
	}
	if joins && count == 0 {
		// Its data was deleted, so it skips the IDs that it may have given out.
		count = 100000
	}
	voters := map[string]bool{"n1": true, "n2": true, "n3": true}
	var lock sync.Mutex

	log.Fatal(http.ListenAndServe(":8000", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		lock.Lock()
		defer lock.Unlock()
		verb, node, _ := strings.Cut(r.URL.Path[1:], "/")
		switch {
		case verb == "status":
			status := map[string]any{"leader": 1, "voters": voters, "hash": damage == "diverges"}
			if damage == "usurps" {
				status["leader"] = id%3 + 10
			} else if isLeaderless {
				status["leader"] = nil
			}
			_ = json.NewEncoder(w).Encode(status)
		case verb == "join":
			voters[node] = true
		case verb == "leave" && flaw == "panics-at-a-removal":
			fmt.Println("panic: the member is in use")
			w.WriteHeader(http.StatusBadRequest)
		case verb == "leave":
			delete(voters, node)
		case damage == "mute" || isLeaderless:
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			count++
			must(file.WriteAt([]byte(fmt.Sprintf("%09d", count)), 0))
			if flaw != "no-sync" {
				must(0, file.Sync())
			}
			if count == 10 && id == 2 {
				must(0, os.WriteFile("checkpoint", []byte("10"), 0o600))
			}
			fmt.Fprint(w, 10*count+id)
		}
	})))
}
