"""A cluster of real processes with TLS, on homes that `baton init` writes."""

import http.client
import json
import subprocess
import time
import uuid
from datetime import datetime

from network import HUB, Network, client_address, cluster_address

RPC_PORT = 7331
APP_PORT = 9090
CLUSTER_PORT = 5001
DA_PORT = 7980
# `raft.heartbeat_timeout` and the block time by round trip, following `baton cluster timing`.
TIMES = {1: ("250ms", "100ms"), 80: ("1s", "200ms")}


def until(what, find):
    """Returns the first true result of `find`. Fails after a minute."""
    deadline = time.monotonic() + 60
    while not (found := find()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited a minute for {what}")
        time.sleep(0.1)
    return found


def request(index, port, path, body=None):
    """Returns the body of a member's successful reply, or None."""
    connection = http.client.HTTPConnection(client_address(index), port, timeout=15)
    try:
        connection.request("POST" if body else "GET", path, body)
        reply = connection.getresponse()
        return reply.read() if reply.status == 200 else None
    except (OSError, http.client.HTTPException):
        return None
    finally:
        connection.close()


class Cluster:
    def __init__(self, directory, program, flags, voters, links):
        self.directory = directory
        self.program = program
        self.members = range(voters)
        self.network = Network(voters, links)
        self.processes = {}
        (directory / "passphrase").touch(0o600)
        (directory / "passphrase").write_text("a passphrase for benchmarks\n")
        self.spawn("da", [program, "da", f"--listen={HUB}:{DA_PORT}", "--home=da", "--block-time=1s"])
        self.run("tls", "ca", "--out=ca")
        for index in self.members:
            self.init(index, flags, *TIMES[links.round_trip_ms])
        for index in self.members:
            self.start(index)

    def run(self, *words):
        ran = subprocess.run([self.program, *words], cwd=self.directory, capture_output=True, text=True)
        if ran.returncode:
            raise RuntimeError(ran.stderr)

    def spawn(self, name, command):
        with open(self.directory / f"{name}.log", "a") as log:
            return subprocess.Popen(command, cwd=self.directory, stdout=log, stderr=log)

    def init(self, index, flags, heartbeat_timeout, block_time):
        name = f"n{index}"
        tls = self.directory / f"{name}-tls"
        self.run("tls", "node", name, "--ca=ca", f"--out={tls}")
        settings = {
            "node.block_time": block_time,
            "da.address": f"http://{HUB}:{DA_PORT}",
            "da.namespace": "failover",
            "da.block_time": "1s",
            "log.format": "json",
            "p2p.listen_address": "",
            "rpc.address": f"{client_address(index)}:{RPC_PORT}",
            "kv.listen": f"{client_address(index)}:{APP_PORT}",
            "signer.passphrase_file": self.directory / "passphrase",
            "raft.enable": "true",
            "raft.node_id": name,
            "raft.raft_addr": f"{cluster_address(index)}:{CLUSTER_PORT}",
            "raft.peers": ",".join(f"n{peer}@{cluster_address(peer)}:{CLUSTER_PORT}" for peer in self.members),
            "raft.heartbeat_timeout": heartbeat_timeout,
            "raft.tls.ca": tls / "ca.pem",
            "raft.tls.cert": tls / "node.pem",
            "raft.tls.key": tls / "node.key",
        }
        chain = ["--member", "--genesis=n0/config/genesis.json", "--signer-from=n0"] if index else []
        given = (f"--{key}={value}" for key, value in settings.items())
        self.run("init", f"--home={name}", "--insecure-fast-kdf", *chain, *given, *flags)

    def start(self, index):
        command = [*self.network.inside(index), self.program, "start", f"--home=n{index}"]
        self.processes[index] = self.spawn(f"n{index}", command)
        self.network.is_cut[index] = False

    def vanish(self, index):
        """Drops a member's packets and then kills it, so that no connection closes."""
        self.network.is_cut[index] = True
        self.processes[index].kill()
        self.processes[index].wait()

    def statuses(self):
        replies = (until("a status", lambda: request(index, RPC_PORT, "/status")) for index in self.members)
        return [json.loads(reply) for reply in replies]

    def leader(self):
        """Waits until all members are ready, and returns the one that leads."""

        def leaders():
            statuses = self.statuses()
            is_ready = all(status["ready"] for status in statuses)
            return is_ready and [index for index in self.members if statuses[index]["raft"]["role"] == "leader"]

        return until("a ready cluster", leaders)[0]

    def total(self, metric):
        """Returns the sum of a metric without labels over all members."""
        pages = (until("metrics", lambda: request(index, RPC_PORT, "/metrics")) for index in self.members)
        lines = (line for page in pages for line in page.decode().splitlines())
        return sum(int(line.split()[-1]) for line in lines if line.startswith((f"{metric} ", f"{metric}{{")))

    def commit(self, index, size=1):
        """Posts a transaction, and returns whether it was committed."""
        reply = request(index, APP_PORT, "/tx?wait=committed&timeout=10s", f"{uuid.uuid4()}={'v' * size}")
        return reply is not None and json.loads(reply)["status"] in ("committed", "executed")

    def first_logged(self, text, after):
        """Returns the first time after `after` at which a member has logged `text`, or None."""
        logs = ((self.directory / f"n{index}.log").read_text() for index in self.members)
        lines = (json.loads(line) for log in logs for line in log.split("\n")[:-1] if text in line)
        times = (datetime.fromisoformat(line["timestamp"]).timestamp() for line in lines)
        return min((logged for logged in times if logged > after), default=None)
