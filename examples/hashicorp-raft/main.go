// A linearizable key-value store on hashicorp/raft.
//
// This file starts a node. service.go answers clients, and machine.go applies their commands. The library keeps its log in
// storage.go, and reaches its peers through transport.go, pipeline.go and messages.go. control.go has an operator's commands.
// The voters never change.
package main

import (
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"store/pb"
)

func main() {
	if len(os.Args) < 2 {
		log.Fatal(usage)
	}
	if os.Args[1] == "serve" {
		log.Fatal(serve(os.Args[2:]))
	}
	if err := control(os.Args[1], os.Args[2:]); err != nil {
		log.Fatal(err)
	}
}

// serve runs a node, and returns only if the node fails.
func serve(args []string) error {
	flags := flag.NewFlagSet("serve", flag.ExitOnError)
	name := flags.String("name", "", "the name of this node")
	data := flags.String("data", "", "the folder of the log and the snapshots, which must exist")
	members := flags.String("members", "", "all nodes, as NAME=HOST:PORT,…, in the same order on each node")
	peerAddress := flags.String("peers", "", "the HOST:PORT on which to listen for peers")
	clientAddress := flags.String("clients", "", "the HOST:PORT on which to listen for clients")
	pipelines := flags.Bool("pipeline", true, "send entries in a stream, without waiting for answers")
	flags.Parse(args)

	var voters raft.Configuration
	addresses := map[string]raft.ServerAddress{}
	for _, member := range strings.Split(*members, ",") {
		id, address, _ := strings.Cut(member, "=")
		addresses[id] = raft.ServerAddress(address)
		voters.Servers = append(voters.Servers, raft.Server{ID: raft.ServerID(id), Address: addresses[id]})
	}
	if addresses[*name] == "" {
		return fmt.Errorf("--members has no address for the node %q", *name)
	}

	transport := newTransport(addresses[*name], *pipelines)
	node, err := startRaft(*name, *data, voters, transport)
	if err != nil {
		return err
	}

	peers := grpc.NewServer()
	pb.RegisterRaftServer(peers, &peerService{calls: transport.calls})
	clients := grpc.NewServer()
	pb.RegisterKvServer(clients, &service{node: node, addresses: addresses})
	failed := make(chan error)
	go func() { failed <- listen(peers, *peerAddress) }()
	go func() { failed <- listen(clients, *clientAddress) }()
	return <-failed
}

func startRaft(name, data string, voters raft.Configuration, transport raft.Transport) (*raft.Raft, error) {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(name)
	config.LogLevel = "INFO"
	// With short timeouts and a short log, a run of 20 s sees elections and snapshots.
	config.HeartbeatTimeout = 300 * time.Millisecond
	config.ElectionTimeout = 300 * time.Millisecond
	config.LeaderLeaseTimeout = 300 * time.Millisecond
	config.SnapshotInterval = time.Second
	config.SnapshotThreshold = 384
	config.TrailingLogs = 64

	snapshots, err := raft.NewFileSnapshotStore(data, 2, os.Stderr)
	if err != nil {
		return nil, err
	}
	storage, err := openStorage(data)
	if err != nil {
		return nil, err
	}

	// Every node writes the same first entry. After a restart, the library refuses to write it again.
	err = raft.BootstrapCluster(config, storage, storage, snapshots, transport, voters)
	if err != nil && err != raft.ErrCantBootstrap {
		return nil, err
	}
	return raft.NewRaft(config, &machine{values: map[string]string{}}, storage, storage, snapshots, transport)
}

func listen(server *grpc.Server, address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return server.Serve(listener)
}
