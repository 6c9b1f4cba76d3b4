// An operator's commands, which the faults `transfer` and `snapshot` of the system file use.

package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/hashicorp/raft"

	"store/pb"
)

const usage = `usage:
  store serve FLAGS                    run a node; --help lists the flags
  store role HOST:PORT                 print the role of a node
  store snapshot HOST:PORT             take a snapshot, and print its index
  store transfer HOST:PORT NAME PEER…  make that node the leader; each PEER is the HOST:PORT of another node`

const (
	// How long a command may take.
	controlTimeout = 8 * time.Second
	// How long a transfer waits for the election before it asks again.
	transferPause = 300 * time.Millisecond
)

func control(command string, args []string) error {
	ctx, cancel := context.WithTimeout(context.Background(), controlTimeout)
	defer cancel()

	switch {
	case command == "role" && len(args) == 1:
		status, err := connect(args[0]).Status(ctx, &pb.Empty{})
		if err == nil {
			fmt.Println(status.Role)
		}
		return err
	case command == "snapshot" && len(args) == 1:
		status, err := connect(args[0]).Snapshot(ctx, &pb.Empty{})
		if err == nil {
			fmt.Println(status.SnapshotIndex)
		}
		return err
	case command == "transfer" && len(args) > 2:
		var peers []pb.KvClient
		for _, address := range args[2:] {
			peers = append(peers, connect(address))
		}
		return transfer(ctx, connect(args[0]), args[1], peers)
	default:
		return errors.New(usage)
	}
}

// transfer asks until the target leads. The old leader takes writes again as soon as the target campaigns, so the target
// can lose the election.
func transfer(ctx context.Context, target pb.KvClient, name string, peers []pb.KvClient) error {
	for ctx.Err() == nil {
		if status, err := target.Status(ctx, &pb.Empty{}); err == nil && status.Role == raft.Leader.String() {
			return nil
		}
		// Only the leader accepts, and a peer that is away must not delay the others.
		for _, peer := range peers {
			go peer.Transfer(ctx, &pb.TransferRequest{Node: name})
		}
		time.Sleep(transferPause)
	}
	return fmt.Errorf("%s did not become the leader within %v", name, controlTimeout)
}

// connect returns a client whose connection lasts until the program ends.
func connect(address string) pb.KvClient {
	connection, err := dial(address)
	if err != nil {
		log.Fatal(err)
	}
	return pb.NewKvClient(connection)
}
