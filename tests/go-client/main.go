// Tests a node through go-ethereum's ethclient and gethclient.
//
//	go-client WEBSOCKET_URL KEY EMITTER
//
// KEY is the private key of a funded account. EMITTER emits as many events as the first word of its input says.
package main

import (
	"context"
	"encoding/json"
	"log"
	"math/big"
	"os"
	"reflect"
	"strings"
	"time"

	"github.com/ethereum/go-ethereum"
	"github.com/ethereum/go-ethereum/common"
	"github.com/ethereum/go-ethereum/core/types"
	"github.com/ethereum/go-ethereum/crypto"
	"github.com/ethereum/go-ethereum/eth/tracers"
	"github.com/ethereum/go-ethereum/eth/tracers/logger"
	"github.com/ethereum/go-ethereum/ethclient"
	"github.com/ethereum/go-ethereum/ethclient/gethclient"
	"github.com/ethereum/go-ethereum/rpc"
	"github.com/gorilla/websocket"
)

var ctx = context.Background()

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func expect[T any](what string, actual, expected T) {
	if !reflect.DeepEqual(actual, expected) {
		log.Fatalf("%s: got %v, want %v", what, actual, expected)
	}
}

func mentions(value any, text string) bool {
	return strings.Contains(string(must(json.Marshal(value))), text)
}

func word(number int64) []byte {
	return common.BigToHash(big.NewInt(number)).Bytes()
}

func main() {
	url, key, emitter := os.Args[1], must(crypto.HexToECDSA(os.Args[2])), common.HexToAddress(os.Args[3])
	eth := must(ethclient.Dial(url))
	geth := gethclient.New(eth.Client())
	call := ethereum.CallMsg{From: crypto.PubkeyToAddress(key.PublicKey), To: &emitter, Data: word(2)}
	tx := types.MustSignNewTx(key, types.LatestSignerForChainID(must(eth.ChainID(ctx))), &types.DynamicFeeTx{
		Nonce:     must(eth.PendingNonceAt(ctx, call.From)),
		GasTipCap: must(eth.SuggestGasTipCap(ctx)),
		GasFeeCap: must(eth.SuggestGasPrice(ctx)),
		Gas:       must(eth.EstimateGas(ctx, call)),
		To:        call.To,
		Data:      call.Data,
	})
	receipt := mine(eth, tx)
	checkReads(eth, geth, call.From, receipt)
	checkTraces(geth, call, receipt)
	checkOverrides(eth, geth, call)
	checkOversizedMessage(url)
}

// mine sends a transaction, and receives its receipt through subscriptions with and without a query.
func mine(eth *ethclient.Client, tx *types.Transaction) *types.Receipt {
	queries := []*ethereum.TransactionReceiptsQuery{nil, {}, {TransactionHashes: []common.Hash{tx.Hash()}}}
	announced := make(chan []*types.Receipt)
	for _, query := range queries {
		defer must(eth.SubscribeTransactionReceipts(ctx, query, announced)).Unsubscribe()
	}
	expect("submission", eth.SendTransaction(ctx, tx), nil)
	var receipts []*types.Receipt
	for range queries {
		receipts = <-announced
		expect("announced receipts", receipts, []*types.Receipt{must(eth.TransactionReceipt(ctx, tx.Hash()))})
	}
	return receipts[0]
}

func checkReads(eth *ethclient.Client, geth *gethclient.Client, sender common.Address, receipt *types.Receipt) {
	hash := receipt.BlockHash
	expect("block hash", must(eth.BlockByNumber(ctx, receipt.BlockNumber)).Hash(), hash)
	expect("receipts", len(must(eth.BlockReceipts(ctx, rpc.BlockNumberOrHashWithHash(hash, true)))), 1)
	expect("logs", len(must(eth.FilterLogs(ctx, ethereum.FilterQuery{BlockHash: &hash}))), 2)
	expect("balance", must(geth.GetProof(ctx, sender, nil, nil)).Balance, must(eth.BalanceAtHash(ctx, sender, hash)))
}

func checkTraces(geth *gethclient.Client, call ethereum.CallMsg, receipt *types.Receipt) {
	withLogs := &gethclient.CallTracerConfig{WithLog: true, Timeout: time.Minute}
	frame := must(geth.TraceTransactionWithCallTracer(ctx, receipt.TxHash, withLogs))
	expect("traced gas", frame.GasUsed, receipt.GasUsed)
	expect("traced logs", len(frame.Logs), 2)
	latest := rpc.BlockNumberOrHashWithNumber(rpc.LatestBlockNumber)
	expect("logs of a call", len(must(geth.TraceCallWithCallTracer(ctx, call, latest, nil, nil, withLogs)).Logs), 2)

	name := "prestateTracer"
	config := &tracers.TraceConfig{Tracer: &name, TracerConfig: json.RawMessage(`{"DiffMode":true}`)}
	expect("state diff", mentions(must(geth.TraceBlock(ctx, receipt.BlockHash, config)), `"post"`), true)
	for _, disabled := range []bool{false, true} {
		config = &tracers.TraceConfig{Config: &logger.Config{DisableStack: disabled}}
		expect("stack", mentions(must(geth.TraceTransaction(ctx, receipt.TxHash, config)), `"stack"`), !disabled)
	}
}

func checkOverrides(eth *ethclient.Client, geth *gethclient.Client, call ethereum.CallMsg) {
	// The code returns the block's time.
	state := map[common.Address]ethereum.OverrideAccount{*call.To: {Code: common.FromHex("425f52595ff3")}}
	block := ethereum.BlockOverrides{Time: 1 << 32}
	expect("overridden call", must(geth.CallContractWithBlockOverrides(ctx, call, nil, &state, block)), word(1<<32))
	blocks := []ethclient.SimulateBlock{{}, {BlockOverrides: &block, StateOverrides: state, Calls: []ethereum.CallMsg{call}}}
	simulated := must(eth.SimulateV1(ctx, ethclient.SimulateOptions{BlockStateCalls: blocks}, nil))
	expect("simulated call", simulated[1].Calls[0].ReturnValue, word(1<<32))

	call.GasTipCap = big.NewInt(1e9)
	list, _, _, err := geth.CreateAccessList(ctx, call)
	expect("accessed slots", must(list, err).StorageKeys(), 1)
}

func checkOversizedMessage(url string) {
	socket, _, err := websocket.DefaultDialer.Dial(url, nil)
	expect("oversized message", must(socket, err).WriteMessage(websocket.BinaryMessage, make([]byte, 12<<20)), nil)
	if _, _, err = socket.ReadMessage(); !websocket.IsCloseError(err, websocket.CloseMessageTooBig) {
		log.Fatalf("an oversized message ends with %v", err)
	}
}
