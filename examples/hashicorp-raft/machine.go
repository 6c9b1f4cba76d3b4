// The state machine: a map, and its snapshots.

package main

import (
	"encoding/json"
	"io"
	"log"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"store/pb"
)

// machine needs no lock, because the library calls its methods one at a time, and reads go through the log.
type machine struct {
	values map[string]string
}

func (m *machine) Apply(entry *raft.Log) any {
	var command pb.Command
	if err := proto.Unmarshal(entry.Data, &command); err != nil {
		log.Fatalf("entry %d is damaged: %v", entry.Index, err)
	}

	value, exists := m.values[command.Key]
	switch command.Function {
	case pb.Command_READ:
		if !exists {
			return &pb.Result{Outcome: pb.Result_NOT_FOUND}
		}
		return &pb.Result{Outcome: pb.Result_OK, Value: value}
	case pb.Command_WRITE:
		m.values[command.Key] = command.Value
	case pb.Command_CAS:
		if !exists || value != command.Expected {
			return &pb.Result{Outcome: pb.Result_MISMATCH}
		}
		m.values[command.Key] = command.Value
	case pb.Command_DELETE:
		delete(m.values, command.Key)
	default:
		return &pb.Result{Outcome: pb.Result_UNKNOWN}
	}
	return &pb.Result{Outcome: pb.Result_OK}
}

func (m *machine) Snapshot() (raft.FSMSnapshot, error) {
	data, err := json.Marshal(m.values)
	return snapshot(data), err
}

func (m *machine) Restore(source io.ReadCloser) error {
	values := map[string]string{}
	if err := json.NewDecoder(source).Decode(&values); err != nil {
		return err
	}
	m.values = values
	return nil
}

// snapshot is the map as JSON.
type snapshot []byte

// Persist leaves it to the library to close or cancel the sink.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	_, err := sink.Write(s)
	return err
}

func (snapshot) Release() {}
