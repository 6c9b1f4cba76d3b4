// The library's transport over gRPC: transport calls the peers, and peerService passes their calls to the library.

package main

import (
	"bytes"
	"context"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"

	"store/pb"
)

// How long a peer may take to answer.
const callTimeout = time.Second

// dial returns a connection that finds a restarted node soon. By default, gRPC waits for up to two minutes.
func dial(address string) (*grpc.ClientConn, error) {
	delays := backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 2, MaxDelay: 200 * time.Millisecond}
	return grpc.NewClient("passthrough:///"+address,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithNoProxy(),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: delays, MinConnectTimeout: callTimeout}))
}

type transport struct {
	address   raft.ServerAddress
	pipelines bool
	// The calls of peers, which the library consumes.
	calls chan raft.RPC

	mutex   sync.Mutex
	clients map[raft.ServerAddress]pb.RaftClient
}

func newTransport(address raft.ServerAddress, pipelines bool) *transport {
	return &transport{
		address:   address,
		pipelines: pipelines,
		calls:     make(chan raft.RPC),
		clients:   map[raft.ServerAddress]pb.RaftClient{},
	}
}

func (t *transport) Consumer() <-chan raft.RPC { return t.calls }

func (t *transport) LocalAddr() raft.ServerAddress { return t.address }

func (t *transport) EncodePeer(_ raft.ServerID, peer raft.ServerAddress) []byte { return []byte(peer) }

func (t *transport) DecodePeer(peer []byte) raft.ServerAddress { return raft.ServerAddress(peer) }

// SetHeartbeatHandler declines the optional fast path, on which a heartbeat changes the term beside the library's main loop.
func (t *transport) SetHeartbeatHandler(func(raft.RPC)) {}

func (t *transport) client(peer raft.ServerAddress) (pb.RaftClient, error) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	if t.clients[peer] == nil {
		connection, err := dial(string(peer))
		if err != nil {
			return nil, err
		}
		t.clients[peer] = pb.NewRaftClient(connection)
	}
	return t.clients[peer], nil
}

// call makes one unary call to a peer.
func call[Request, Response any](
	t *transport,
	peer raft.ServerAddress,
	method func(pb.RaftClient, context.Context, Request, ...grpc.CallOption) (*Response, error),
	request Request,
) (*Response, error) {
	client, err := t.client(peer)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	return method(client, ctx, request)
}

func (t *transport) RequestVote(
	_ raft.ServerID, peer raft.ServerAddress, request *raft.RequestVoteRequest, response *raft.RequestVoteResponse,
) error {
	answer, err := call(t, peer, pb.RaftClient.RequestVote, encodeVote(request))
	if err != nil {
		return err
	}
	*response = raft.RequestVoteResponse{RPCHeader: decodeHeader(answer.Header), Term: answer.Term, Granted: answer.Granted}
	return nil
}

func (t *transport) AppendEntries(
	_ raft.ServerID, peer raft.ServerAddress, request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse,
) error {
	answer, err := call(t, peer, pb.RaftClient.AppendEntries, encodeAppend(request))
	if err != nil {
		return err
	}
	*response = decodeAppendResponse(answer)
	return nil
}

func (t *transport) AppendEntriesPipeline(_ raft.ServerID, peer raft.ServerAddress) (raft.AppendPipeline, error) {
	if !t.pipelines {
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	client, err := t.client(peer)
	if err != nil {
		return nil, err
	}
	return openPipeline(client)
}

func (t *transport) InstallSnapshot(
	_ raft.ServerID, peer raft.ServerAddress, request *raft.InstallSnapshotRequest, response *raft.InstallSnapshotResponse,
	source io.Reader,
) error {
	data, err := io.ReadAll(source)
	if err != nil {
		return err
	}
	answer, err := call(t, peer, pb.RaftClient.InstallSnapshot, encodeSnapshot(request, data))
	if err != nil {
		return err
	}
	*response = raft.InstallSnapshotResponse{RPCHeader: decodeHeader(answer.Header), Term: answer.Term, Success: answer.Success}
	return nil
}

func (t *transport) TimeoutNow(
	_ raft.ServerID, peer raft.ServerAddress, request *raft.TimeoutNowRequest, response *raft.TimeoutNowResponse,
) error {
	answer, err := call(t, peer, pb.RaftClient.TimeoutNow, &pb.TimeoutNowRequest{Header: encodeHeader(request.RPCHeader)})
	if err != nil {
		return err
	}
	response.RPCHeader = decodeHeader(answer.Header)
	return nil
}

type peerService struct {
	pb.UnimplementedRaftServer
	calls chan<- raft.RPC
}

// deliver passes a request to the library, and waits for the response. Only a snapshot has data.
func deliver[Response any](ctx context.Context, s *peerService, request any, data io.Reader) (*Response, error) {
	responses := make(chan raft.RPCResponse, 1)
	select {
	case s.calls <- raft.RPC{Command: request, Reader: data, RespChan: responses}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	response := <-responses
	if response.Error != nil {
		return nil, response.Error
	}
	return response.Response.(*Response), nil
}

func (s *peerService) RequestVote(ctx context.Context, request *pb.RequestVoteRequest) (*pb.RequestVoteResponse, error) {
	response, err := deliver[raft.RequestVoteResponse](ctx, s, decodeVote(request), nil)
	if err != nil {
		return nil, err
	}
	return &pb.RequestVoteResponse{Header: encodeHeader(response.RPCHeader), Term: response.Term, Granted: response.Granted}, nil
}

func (s *peerService) AppendEntries(ctx context.Context, request *pb.AppendEntriesRequest) (*pb.AppendEntriesResponse, error) {
	response, err := deliver[raft.AppendEntriesResponse](ctx, s, decodeAppend(request), nil)
	if err != nil {
		return nil, err
	}
	return encodeAppendResponse(response), nil
}

func (s *peerService) AppendEntriesPipeline(stream pb.Raft_AppendEntriesPipelineServer) error {
	for {
		request, err := stream.Recv()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}

		response, err := s.AppendEntries(stream.Context(), request)
		if err != nil {
			return err
		}
		if err := stream.Send(response); err != nil {
			return err
		}
	}
}

func (s *peerService) InstallSnapshot(ctx context.Context, request *pb.InstallSnapshotRequest) (*pb.InstallSnapshotResponse, error) {
	response, err := deliver[raft.InstallSnapshotResponse](ctx, s, decodeSnapshot(request), bytes.NewReader(request.Data))
	if err != nil {
		return nil, err
	}
	return &pb.InstallSnapshotResponse{Header: encodeHeader(response.RPCHeader), Term: response.Term, Success: response.Success}, nil
}

func (s *peerService) TimeoutNow(ctx context.Context, request *pb.TimeoutNowRequest) (*pb.TimeoutNowResponse, error) {
	response, err := deliver[raft.TimeoutNowResponse](ctx, s, &raft.TimeoutNowRequest{RPCHeader: decodeHeader(request.Header)}, nil)
	if err != nil {
		return nil, err
	}
	return &pb.TimeoutNowResponse{Header: encodeHeader(response.RPCHeader)}, nil
}
