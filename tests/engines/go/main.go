// A counter as an engine of Baton: transactions are numbers, the state is their sum (docs/extend/any-language.md).
// The state is in memory. After a restart the node sends every block again.
package main

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"strconv"
	"sync"

	baton "engine/baton/v1"
	evnode "engine/evnode/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

type counter struct {
	evnode.UnimplementedExecutorServiceServer // answers the optional methods
	baton.UnimplementedEngineServiceServer
	sync.Mutex
	first uint64   // the height of the first block
	sums  []uint64 // before the first block, and after each one
}

// The last executed height, and the state root after it.
func (c *counter) position() (uint64, []byte) {
	last := len(c.sums) - 1
	return c.first + uint64(last) - 1, root(c.sums[last])
}

func root(sum uint64) []byte { return []byte(strconv.FormatUint(sum, 10)) }

func (c *counter) InitChain(_ context.Context, r *evnode.InitChainRequest) (*evnode.InitChainResponse, error) {
	c.Lock()
	defer c.Unlock()
	c.first = r.InitialHeight
	return &evnode.InitChainResponse{StateRoot: root(c.sums[0])}, nil
}

func (c *counter) ExecuteTxs(_ context.Context, r *evnode.ExecuteTxsRequest) (*evnode.ExecuteTxsResponse, error) {
	c.Lock()
	defer c.Unlock()
	height, before := c.position()
	if r.BlockHeight == height { // The answer was lost: nothing is executed twice.
		return &evnode.ExecuteTxsResponse{UpdatedStateRoot: before}, nil
	}
	if r.BlockHeight != height+1 || !bytes.Equal(r.PrevStateRoot, before) {
		return nil, status.Errorf(codes.FailedPrecondition, "the state is that after height %d", height)
	}
	sum, data := c.sums[len(c.sums)-1], r.TxBatch.GetData()
	for _, size := range r.TxBatch.GetTxSizes() {
		// What is no number of up to 9 digits is skipped, the same on every node.
		if number, err := strconv.ParseUint(string(data[:size]), 10, 64); err == nil && size < 10 {
			sum += number
		}
		data = data[size:]
	}
	c.sums = append(c.sums, sum)
	return &evnode.ExecuteTxsResponse{UpdatedStateRoot: root(sum)}, nil
}

func (c *counter) GetPosition(context.Context, *baton.GetPositionRequest) (*baton.GetPositionResponse, error) {
	c.Lock()
	defer c.Unlock()
	height, root := c.position()
	return &baton.GetPositionResponse{Height: height, StateRoot: root}, nil
}

func (c *counter) Rollback(_ context.Context, r *baton.RollbackRequest) (*baton.RollbackResponse, error) {
	c.Lock()
	defer c.Unlock()
	if height, _ := c.position(); r.Height < height {
		c.sums = c.sums[:max(r.Height+1, c.first)-c.first+1]
	}
	return &baton.RollbackResponse{}, nil
}

func main() {
	c := &counter{first: 1, sums: []uint64{0}}
	server := grpc.NewServer(grpc.MaxRecvMsgSize(64 << 20)) // A block is one message.
	evnode.RegisterExecutorServiceServer(server, c)
	baton.RegisterEngineServiceServer(server, c)
	listener, err := net.Listen("tcp", os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	go func() { log.Fatal(server.Serve(listener)) }()
	log.Fatal(http.ListenAndServe(os.Args[2], http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		position, _ := c.GetPosition(context.Background(), nil)
		fmt.Fprintf(w, "height %d, sum %s\n", position.Height, position.StateRoot)
	})))
}
