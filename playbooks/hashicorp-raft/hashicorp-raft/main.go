// A replicated key-value store on hashicorp/raft, with an HTTP interface:
//
//	GET  /kv/KEY    returns {"value": 5}, or 404
//	POST /kv/KEY    {"op": "put", "value": 5}
//	                {"op": "cas", "old": 5, "value": 6}; 409 if the value is not `old`
//	                {"op": "append", "value": 5} adds an element to a list
//	GET  /status    returns the leader's address, the members, statistics and the version of the library
//	GET  /state     returns all values, and the index of the last write that is in them
//	POST /snapshot  takes a snapshot
//	POST /members/add|add-learner|demote|remove|transfer/ADDRESS
//
// Nodes that are not the leader answer 421, with the leader's address.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"io"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb"
)

var (
	errNotFound = errors.New("not found")
	errMismatch = errors.New("mismatch")
)

// libraryVersion is the version of hashicorp/raft. The linker sets it.
var libraryVersion string

// appliedKey has the index of the last write, so that snapshots include it. No request has this key.
const appliedKey = "//"

// command is a write, and an entry of the Raft log.
type command struct {
	Op, Key    string
	Old, Value any
}

// store is the replicated state machine.
type store struct {
	sync.RWMutex
	values map[string]any
}

func (s *store) Apply(entry *raft.Log) any {
	var c command
	if err := json.Unmarshal(entry.Data, &c); err != nil {
		panic(err)
	}
	s.Lock()
	defer s.Unlock()
	s.values[appliedKey] = entry.Index
	switch c.Op {
	case "put":
		s.values[c.Key] = c.Value
	case "cas":
		if !reflect.DeepEqual(s.values[c.Key], c.Old) {
			return errMismatch
		}
		s.values[c.Key] = c.Value
	case "append":
		list, _ := s.values[c.Key].([]any)
		s.values[c.Key] = append(list, c.Value)
	}
	return nil
}

func (s *store) Snapshot() (raft.FSMSnapshot, error) {
	s.RLock()
	defer s.RUnlock()
	data, err := json.Marshal(s.values)
	return snapshot(data), err
}

func (s *store) Restore(source io.ReadCloser) error {
	defer source.Close()
	s.Lock()
	defer s.Unlock()
	s.values = map[string]any{}
	return json.NewDecoder(source).Decode(&s.values)
}

type snapshot []byte

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(s); err != nil {
		sink.Cancel()
		return err
	}
	return sink.Close()
}

func (s snapshot) Release() {}

type server struct {
	store *store
	raft  *raft.Raft
	reads string
	id    raft.ServerID
}

func (s *server) read(key string) (any, error) {
	var err error
	switch s.reads {
	case "barrier": // wait until this node has applied all earlier writes
		err = s.raft.Barrier(0).Error()
	case "verify": // ask a majority whether this node is still the leader
		err = s.raft.VerifyLeader().Error()
	}
	if err != nil {
		return nil, err
	}
	s.store.RLock()
	defer s.store.RUnlock()
	value, found := s.store.values[key]
	if !found {
		return nil, errNotFound
	}
	return value, nil
}

func (s *server) write(c command) error {
	entry, err := json.Marshal(c)
	if err != nil {
		return err
	}
	future := s.raft.Apply(entry, 0)
	if err := future.Error(); err != nil {
		return err
	}
	err, _ = future.Response().(error)
	return err
}

func (s *server) kv(w http.ResponseWriter, r *http.Request) {
	key := strings.TrimPrefix(r.URL.Path, "/kv/")
	var value any
	var err error
	if r.Method == http.MethodGet {
		value, err = s.read(key)
	} else {
		var c command
		if err = json.NewDecoder(r.Body).Decode(&c); err == nil {
			c.Key = key
			err = s.write(c)
		}
	}
	s.answer(w, value, err)
}

func (s *server) members(w http.ResponseWriter, r *http.Request) {
	verb, peer, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/members/"), "/")
	id, address := raft.ServerID(peer), raft.ServerAddress(peer)
	err := errNotFound
	switch verb {
	case "add":
		err = s.raft.AddVoter(id, address, 0, 0).Error()
	case "add-learner":
		err = s.raft.AddNonvoter(id, address, 0, 0).Error()
	case "demote":
		err = s.raft.DemoteVoter(id, 0, 0).Error()
	case "remove":
		err = s.raft.RemoveServer(id, 0, 0).Error()
	case "transfer":
		err = s.raft.LeadershipTransferToServer(id, address).Error()
	}
	s.answer(w, nil, err)
}

func (s *server) answer(w http.ResponseWriter, value any, err error) {
	switch err {
	case nil:
		reply(w, http.StatusOK, map[string]any{"value": value})
	case errNotFound:
		reply(w, http.StatusNotFound, map[string]any{"error": err.Error()})
	case errMismatch:
		reply(w, http.StatusConflict, map[string]any{"error": err.Error()})
	case raft.ErrNotLeader:
		reply(w, http.StatusMisdirectedRequest, map[string]any{"leader": s.raft.Leader()})
	default:
		reply(w, http.StatusInternalServerError, map[string]any{"error": err.Error()})
	}
}

func (s *server) status(w http.ResponseWriter, _ *http.Request) {
	// The library reads its values one by one. The node has led a term if it led between two readings of it.
	before := s.raft.Stats()
	leads := s.raft.State() == raft.Leader
	stats := s.raft.Stats()
	members := map[raft.ServerSuffrage][]raft.ServerID{raft.Voter: {}, raft.Nonvoter: {}}
	if future := s.raft.GetConfiguration(); future.Error() == nil {
		for _, member := range future.Configuration().Servers {
			members[member.Suffrage] = append(members[member.Suffrage], member.ID)
		}
	}
	reply(w, http.StatusOK, map[string]any{
		"leader": s.raft.Leader(), "stats": stats, "version": libraryVersion,
		"id": s.id, "leads": leads && before["term"] == stats["term"],
		"voters": members[raft.Voter], "learners": members[raft.Nonvoter],
	})
}

func (s *server) state(w http.ResponseWriter, _ *http.Request) {
	s.store.RLock()
	defer s.store.RUnlock()
	reply(w, http.StatusOK, map[string]any{"applied": s.store.values[appliedKey], "values": s.store.values})
}

func (s *server) snapshot(w http.ResponseWriter, _ *http.Request) {
	s.answer(w, nil, s.raft.Snapshot().Error())
}

func reply(w http.ResponseWriter, status int, answer any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(answer)
}

func main() {
	address := flag.String("http", "127.0.0.1:8000", "address for clients")
	peer := flag.String("peer", "127.0.0.1:8100", "address for the other nodes")
	peers := flag.String("peers", "127.0.0.1:8100", "peer addresses of the founders, with commas")
	data := flag.String("data", ".", "folder for the log and the snapshots")
	reads := flag.String("reads", "barrier", "before a read: barrier, verify, or local for nothing")
	snapshotEntries := flag.Uint64("snapshot-entries", 0, "entries between two snapshots; 0 for the default")
	flag.Parse()

	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(*peer)
	config.LogLevel = "INFO"
	// By default, a leader that is demoted shuts down for good, although it is still a member.
	config.ShutdownOnRemove = false
	if *snapshotEntries > 0 {
		config.SnapshotThreshold = *snapshotEntries
		config.TrailingLogs = *snapshotEntries / 4
		config.SnapshotInterval = 200 * time.Millisecond
	}
	var members raft.Configuration
	for _, p := range strings.Split(*peers, ",") {
		members.Servers = append(members.Servers,
			raft.Server{ID: raft.ServerID(p), Address: raft.ServerAddress(p)})
	}
	transport := must(raft.NewTCPTransport(*peer, nil, 3, time.Second, os.Stderr))
	entries := must(raftboltdb.NewBoltStore(filepath.Join(*data, "raft.db")))
	snapshots := must(raft.NewFileSnapshotStore(*data, 2, os.Stderr))
	if *peers != "" { // a node that joins later has none
		err := raft.BootstrapCluster(config, entries, entries, snapshots, transport, members)
		if err != nil && err != raft.ErrCantBootstrap { // the node was started before
			log.Fatal(err)
		}
	}
	state := &store{values: map[string]any{}}
	node := must(raft.NewRaft(config, state, entries, entries, snapshots, transport))

	s := &server{state, node, *reads, config.LocalID}
	http.HandleFunc("/kv/", s.kv)
	http.HandleFunc("/members/", s.members)
	http.HandleFunc("/status", s.status)
	http.HandleFunc("/state", s.state)
	http.HandleFunc("/snapshot", s.snapshot)
	log.Fatal(http.ListenAndServe(*address, nil))
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
