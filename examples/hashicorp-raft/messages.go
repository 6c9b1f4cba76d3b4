// Conversions between the library's messages and those of raft.proto.
//
// Fields that only older versions of the protocol read are left out, and so are an entry's extensions and time.

package main

import (
	"github.com/hashicorp/raft"

	"store/pb"
)

func encodeHeader(header raft.RPCHeader) *pb.Header {
	return &pb.Header{ProtocolVersion: int64(header.ProtocolVersion), Id: header.ID, Addr: header.Addr}
}

func decodeHeader(header *pb.Header) raft.RPCHeader {
	return raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersion(header.GetProtocolVersion()),
		ID:              header.GetId(),
		Addr:            header.GetAddr(),
	}
}

func encodeVote(request *raft.RequestVoteRequest) *pb.RequestVoteRequest {
	return &pb.RequestVoteRequest{
		Header:             encodeHeader(request.RPCHeader),
		Term:               request.Term,
		LastLogIndex:       request.LastLogIndex,
		LastLogTerm:        request.LastLogTerm,
		LeadershipTransfer: request.LeadershipTransfer,
	}
}

func decodeVote(request *pb.RequestVoteRequest) *raft.RequestVoteRequest {
	return &raft.RequestVoteRequest{
		RPCHeader:          decodeHeader(request.Header),
		Term:               request.Term,
		LastLogIndex:       request.LastLogIndex,
		LastLogTerm:        request.LastLogTerm,
		LeadershipTransfer: request.LeadershipTransfer,
	}
}

func encodeAppend(request *raft.AppendEntriesRequest) *pb.AppendEntriesRequest {
	var entries []*pb.Log
	for _, entry := range request.Entries {
		entries = append(entries, &pb.Log{Index: entry.Index, Term: entry.Term, Type: pb.Log_Type(entry.Type), Data: entry.Data})
	}
	return &pb.AppendEntriesRequest{
		Header:            encodeHeader(request.RPCHeader),
		Term:              request.Term,
		PrevLogEntry:      request.PrevLogEntry,
		PrevLogTerm:       request.PrevLogTerm,
		Entries:           entries,
		LeaderCommitIndex: request.LeaderCommitIndex,
	}
}

func decodeAppend(request *pb.AppendEntriesRequest) *raft.AppendEntriesRequest {
	var entries []*raft.Log
	for _, entry := range request.Entries {
		entries = append(entries, &raft.Log{Index: entry.Index, Term: entry.Term, Type: raft.LogType(entry.Type), Data: entry.Data})
	}
	return &raft.AppendEntriesRequest{
		RPCHeader:         decodeHeader(request.Header),
		Term:              request.Term,
		PrevLogEntry:      request.PrevLogEntry,
		PrevLogTerm:       request.PrevLogTerm,
		Entries:           entries,
		LeaderCommitIndex: request.LeaderCommitIndex,
	}
}

func encodeAppendResponse(response *raft.AppendEntriesResponse) *pb.AppendEntriesResponse {
	return &pb.AppendEntriesResponse{
		Header:         encodeHeader(response.RPCHeader),
		Term:           response.Term,
		LastLog:        response.LastLog,
		Success:        response.Success,
		NoRetryBackoff: response.NoRetryBackoff,
	}
}

func decodeAppendResponse(response *pb.AppendEntriesResponse) raft.AppendEntriesResponse {
	return raft.AppendEntriesResponse{
		RPCHeader:      decodeHeader(response.Header),
		Term:           response.Term,
		LastLog:        response.LastLog,
		Success:        response.Success,
		NoRetryBackoff: response.NoRetryBackoff,
	}
}

func encodeSnapshot(request *raft.InstallSnapshotRequest, data []byte) *pb.InstallSnapshotRequest {
	return &pb.InstallSnapshotRequest{
		Header:             encodeHeader(request.RPCHeader),
		Term:               request.Term,
		SnapshotVersion:    int64(request.SnapshotVersion),
		LastLogIndex:       request.LastLogIndex,
		LastLogTerm:        request.LastLogTerm,
		Configuration:      request.Configuration,
		ConfigurationIndex: request.ConfigurationIndex,
		Data:               data,
	}
}

func decodeSnapshot(request *pb.InstallSnapshotRequest) *raft.InstallSnapshotRequest {
	return &raft.InstallSnapshotRequest{
		RPCHeader:          decodeHeader(request.Header),
		Term:               request.Term,
		SnapshotVersion:    raft.SnapshotVersion(request.SnapshotVersion),
		LastLogIndex:       request.LastLogIndex,
		LastLogTerm:        request.LastLogTerm,
		Configuration:      request.Configuration,
		ConfigurationIndex: request.ConfigurationIndex,
		Size:               int64(len(request.Data)),
	}
}
