// The leader's side of a stream of appends.

package main

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"store/pb"
)

// How many appends may wait for their answers.
const pipelineDepth = 16

// pipeline ends at its first error. The library then fails to send its next append, and returns to unary calls.
type pipeline struct {
	ctx    context.Context
	cancel context.CancelFunc
	stream pb.Raft_AppendEntriesPipelineClient
	// The appends in the order of the stream, before and after their answers.
	pending  chan *appendFuture
	answered chan raft.AppendFuture
}

func openPipeline(client pb.RaftClient) (raft.AppendPipeline, error) {
	ctx, cancel := context.WithCancel(context.Background())
	timeout := time.AfterFunc(callTimeout, cancel)
	defer timeout.Stop()
	stream, err := client.AppendEntriesPipeline(ctx)
	if err != nil {
		cancel()
		return nil, err
	}

	p := &pipeline{
		ctx:      ctx,
		cancel:   cancel,
		stream:   stream,
		pending:  make(chan *appendFuture, pipelineDepth),
		answered: make(chan raft.AppendFuture),
	}
	go p.receiveAnswers()
	return p, nil
}

func (p *pipeline) AppendEntries(request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	future := &appendFuture{ctx: p.ctx, start: time.Now(), request: request, response: response, done: make(chan struct{})}
	select {
	case p.pending <- future:
		return future, p.stream.Send(encodeAppend(request))
	case <-p.ctx.Done():
		return nil, raft.ErrPipelineShutdown
	}
}

func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.answered }

func (p *pipeline) Close() error {
	p.cancel()
	return nil
}

func (p *pipeline) receiveAnswers() {
	for {
		select {
		case future := <-p.pending:
			p.receiveAnswer(future)
		case <-p.ctx.Done():
			return
		}
	}
}

func (p *pipeline) receiveAnswer(future *appendFuture) {
	// The timeout also covers the handover, because the library stops consuming after a rejected append.
	timeout := time.AfterFunc(callTimeout, p.cancel)
	defer timeout.Stop()
	answer, err := p.stream.Recv()
	if err != nil {
		p.cancel()
		return
	}

	*future.response = decodeAppendResponse(answer)
	close(future.done)
	select {
	case p.answered <- future:
	case <-p.ctx.Done():
	}
}

type appendFuture struct {
	// The context of the pipeline.
	ctx      context.Context
	start    time.Time
	request  *raft.AppendEntriesRequest
	response *raft.AppendEntriesResponse
	// Closed when the response is set.
	done chan struct{}
}

func (f *appendFuture) Start() time.Time { return f.start }

func (f *appendFuture) Request() *raft.AppendEntriesRequest { return f.request }

func (f *appendFuture) Response() *raft.AppendEntriesResponse { return f.response }

func (f *appendFuture) Error() error {
	select {
	case <-f.done:
		return nil
	case <-f.ctx.Done():
		return raft.ErrPipelineShutdown
	}
}
