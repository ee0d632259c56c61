"""One network namespace per member, and a router that delays, limits and drops the packets between them.

The router works on TUN devices, so TCP behaves as on a real path, and the kernel needs no netem. Clients and the DA
server reach the members over a bridge without faults.
"""

import fcntl
import heapq
import multiprocessing
import os
import random
import select
import struct
import subprocess
import time
from dataclasses import dataclass

HUB = "10.77.0.1"
FIRST_HOST = 100
TUNSETIFF = 0x400454CA
IFF_TUN_NO_PI = 0x1001
# A full uplink drops a packet that would wait longer, in seconds.
QUEUE = 0.3


@dataclass(frozen=True)
class Links:
    round_trip_ms: int
    loss: float = 0.0
    # The rate of each member's uplink, which all its connections share.
    bits_per_second: float = float("inf")


def client_address(index):
    return f"10.77.0.{FIRST_HOST + index}"


def cluster_address(index):
    return f"10.78.0.{FIRST_HOST + index}"


def ip(*lines, prefix=()):
    subprocess.run([*prefix, "ip", "-batch", "-"], input="\n".join(lines), text=True, check=True)


class Network:
    """Must be created in private network and PID namespaces, and ends with them."""

    def __init__(self, count, links):
        assert os.getpid() == 1, "the machine's own network stays untouched"
        context = multiprocessing.get_context("fork")
        self.is_cut = context.RawArray("b", count)
        self.holders = []
        ip("link set lo up", "link add br0 type bridge", f"addr add {HUB}/24 dev br0", "link set br0 up")
        devices = [self.add_member(index) for index in range(count)]
        context.Process(target=route, args=(devices, links, self.is_cut), daemon=True).start()

    def inside(self, index):
        """Returns the prefix that runs a command in a member's namespace."""
        return ["nsenter", "--target", str(self.holders[index].pid), "--net", "--"]

    def add_member(self, index):
        holder = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec sleep infinity"], stdout=subprocess.PIPE)
        holder.stdout.readline()
        self.holders.append(holder)
        device = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"cluster", IFF_TUN_NO_PI))
        ip(
            f"link set cluster netns {holder.pid}",
            f"link add line{index} type veth peer name eth0 netns {holder.pid}",
            f"link set line{index} master br0 up",
        )
        ip(
            f"addr add {client_address(index)}/24 dev eth0",
            f"addr add {cluster_address(index)}/24 dev cluster",
            *(f"link set {name} up" for name in ("lo", "eth0", "cluster")),
            prefix=self.inside(index),
        )
        return device


def route(devices, links, is_cut):
    # An overloaded machine must delay the members, and not the network.
    os.nice(-20)
    in_transit = []
    uplink_free_at = [0.0] * len(devices)
    while True:
        wait = max(0, in_transit[0][0] - time.monotonic()) if in_transit else None
        for device in select.select(devices, [], [], wait)[0]:
            packet = os.read(device, 2048)
            now = time.monotonic()
            sender = devices.index(device)
            receiver = packet[19] - FIRST_HOST
            if packet[0] >> 4 != 4 or receiver not in range(len(devices)):
                continue
            sent_at = max(now, uplink_free_at[sender]) + len(packet) * 8 / links.bits_per_second
            if is_cut[sender] or is_cut[receiver] or sent_at - now > QUEUE or random.random() < links.loss:
                continue
            uplink_free_at[sender] = sent_at
            heapq.heappush(in_transit, (sent_at + links.round_trip_ms / 2000, receiver, packet))
        while in_transit and in_transit[0][0] <= time.monotonic():
            _, receiver, packet = heapq.heappop(in_transit)
            os.write(devices[receiver], packet)
