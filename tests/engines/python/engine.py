"""A counter as an engine of Baton: transactions are numbers, the state is their sum (docs/extend/any-language.md).

The state is in memory. After a restart the node sends every block again.
"""

import sys
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Lock

import grpc
from baton.v1 import engine_pb2 as baton
from baton.v1.engine_pb2_grpc import EngineServiceServicer, add_EngineServiceServicer_to_server
from evnode.v1 import execution_pb2 as evnode
from evnode.v1.execution_pb2_grpc import ExecutorServiceServicer, add_ExecutorServiceServicer_to_server


class Counter(ExecutorServiceServicer, EngineServiceServicer):  # They answer the optional methods.
    def __init__(self):
        self.lock = Lock()
        self.first = 1  # the height of the first block
        self.sums = [0]  # before the first block, and after each one

    def position(self):
        """The last executed height, and the state root after it."""
        return self.first + len(self.sums) - 2, str(self.sums[-1]).encode()

    def InitChain(self, request, context):
        with self.lock:
            self.first = request.initial_height
            return evnode.InitChainResponse(state_root=b"0")

    def ExecuteTxs(self, request, context):
        with self.lock:
            height, before = self.position()
            if request.block_height == height:  # The answer was lost: nothing is executed twice.
                return evnode.ExecuteTxsResponse(updated_state_root=before)
            if request.block_height != height + 1 or request.prev_state_root != before:
                context.abort(grpc.StatusCode.FAILED_PRECONDITION, f"the state is that after height {height}")
            total, data = self.sums[-1], request.tx_batch.data
            for size in request.tx_batch.tx_sizes:
                tx, data = data[:size], data[size:]
                # What is no number of up to 9 digits is skipped, the same on every node.
                if tx.isdigit() and size < 10:
                    total += int(tx)
            self.sums.append(total)
            return evnode.ExecuteTxsResponse(updated_state_root=str(total).encode())

    def GetPosition(self, request, context):
        with self.lock:
            height, root = self.position()
            return baton.GetPositionResponse(height=height, state_root=root)

    def Rollback(self, request, context):
        with self.lock:
            del self.sums[max(request.height + 1, self.first) - self.first + 1 :]
            return baton.RollbackResponse()


def main():
    counter = Counter()
    # A block is one message.
    server = grpc.server(ThreadPoolExecutor(4), options=[("grpc.max_receive_message_length", 64 << 20)])
    add_ExecutorServiceServicer_to_server(counter, server)
    add_EngineServiceServicer_to_server(counter, server)
    server.add_insecure_port(sys.argv[1])
    server.start()

    class Reader(BaseHTTPRequestHandler):
        def do_GET(self):
            position = counter.GetPosition(None, None)
            self.send_response(200)
            self.end_headers()
            self.wfile.write(b"height %d, sum %s\n" % (position.height, position.state_root))

    host, port = sys.argv[2].rsplit(":", 1)
    HTTPServer((host, int(port)), Reader).serve_forever()


main()
