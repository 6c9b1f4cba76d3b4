// The service for clients, the probe and an operator.

package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"store/pb"
)

// How long a command may wait for the library to take it.
const enqueueTimeout = time.Second

type service struct {
	pb.UnimplementedKvServer
	node      *raft.Raft
	addresses map[string]raft.ServerAddress
}

// Execute sends every command through the log, so a deposed leader cannot answer a read.
func (s *service) Execute(_ context.Context, command *pb.Command) (*pb.Result, error) {
	data, err := proto.Marshal(command)
	if err != nil {
		return nil, err
	}

	future := s.node.Apply(data, enqueueTimeout)
	switch future.Error() {
	case nil:
		return future.Response().(*pb.Result), nil
	case raft.ErrNotLeader, raft.ErrLeadershipTransferInProgress:
		// The library returns these two only before it appends. Afterwards, it returns ErrLeadershipLost.
		_, leader := s.node.LeaderWithID()
		return &pb.Result{Outcome: pb.Result_NOT_LEADER, LeaderHint: string(leader)}, nil
	default:
		return &pb.Result{Outcome: pb.Result_UNKNOWN}, nil
	}
}

func (s *service) Status(context.Context, *pb.Empty) (*pb.NodeStatus, error) {
	// The role and the term cannot be read at once. The role belongs to a term that is the same before and after.
	for {
		term := s.statistic("term")
		role := s.node.State().String()
		if s.statistic("term") == term {
			return &pb.NodeStatus{Role: role, Term: term, SnapshotIndex: s.statistic("last_snapshot_index")}, nil
		}
	}
}

func (s *service) Transfer(_ context.Context, request *pb.TransferRequest) (*pb.Empty, error) {
	address, isMember := s.addresses[request.Node]
	if !isMember {
		return nil, fmt.Errorf("there is no node %q", request.Node)
	}
	return &pb.Empty{}, s.node.LeadershipTransferToServer(raft.ServerID(request.Node), address).Error()
}

func (s *service) Snapshot(ctx context.Context, request *pb.Empty) (*pb.NodeStatus, error) {
	if err := s.node.Snapshot().Error(); err != nil {
		return nil, err
	}
	return s.Status(ctx, request)
}

// statistic returns a number that the library offers only as text.
func (s *service) statistic(name string) uint64 {
	number, _ := strconv.ParseUint(s.node.Stats()[name], 10, 64)
	return number
}
