// The log, the term and the vote, in a Bolt database that syncs every change.

package main

import (
	"encoding/binary"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb"
)

// The library saves a vote under these two keys, in this order.
const (
	voteTermKey      = "LastVoteTerm"
	voteCandidateKey = "LastVoteCand"
)

// The key under which storage saves both: eight bytes of the term, and then the candidate.
var voteKey = []byte("Vote")

// storage is raft-boltdb, with a vote that is saved in one step, and a log without holes.
type storage struct {
	*raftboltdb.BoltStore
	// The term of the vote whose candidate is saved next.
	voteTerm uint64
}

func openStorage(folder string) (*storage, error) {
	store, err := raftboltdb.NewBoltStore(filepath.Join(folder, "raft.db"))
	if err != nil {
		return nil, err
	}

	// Bolt does not sync the name of a new file.
	directory, err := os.Open(folder)
	if err != nil {
		return nil, err
	}
	defer directory.Close()
	return &storage{BoltStore: store}, directory.Sync()
}

// SetUint64 holds the term of a vote back. A crash between the two keys would otherwise give the vote of the new term to the
// previous candidate, whose log the library would not compare.
func (s *storage) SetUint64(key []byte, value uint64) error {
	if string(key) != voteTermKey {
		return s.BoltStore.SetUint64(key, value)
	}
	s.voteTerm = value
	return nil
}

func (s *storage) Set(key, value []byte) error {
	if string(key) != voteCandidateKey {
		return s.BoltStore.Set(key, value)
	}
	term := binary.BigEndian.AppendUint64(nil, s.voteTerm)
	return s.BoltStore.Set(voteKey, append(term, value...))
}

func (s *storage) GetUint64(key []byte) (uint64, error) {
	if string(key) != voteTermKey {
		return s.BoltStore.GetUint64(key)
	}
	vote, err := s.BoltStore.Get(voteKey)
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(vote), nil
}

func (s *storage) Get(key []byte) ([]byte, error) {
	if string(key) != voteCandidateKey {
		return s.BoltStore.Get(key)
	}
	vote, err := s.BoltStore.Get(voteKey)
	if err != nil {
		return nil, err
	}
	return vote[8:], nil
}

// StoreLogs drops the entries before a hole. The library keeps them when it installs a snapshot, although the last of them
// may never have been committed. As a leader, it could send them to a follower.
func (s *storage) StoreLogs(entries []*raft.Log) error {
	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	if len(entries) > 0 && entries[0].Index > last+1 {
		if err := s.DeleteRange(0, last); err != nil {
			return err
		}
	}
	return s.BoltStore.StoreLogs(entries)
}
