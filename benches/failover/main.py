#!/usr/bin/env python3
"""Measures the failover from a vanished leader, and counts the elections in clusters whose members all run.

With --baseline, a second cluster with election timeouts alone runs beside that of the given binary.
Needs root and Python 3.15.
benches/README.md describes the trials.
"""

import argparse
import os
import random
import shutil
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from cluster import TIMES, Cluster, until
from network import Links

TRIALS = ["vanish", "overload", "slow-disk", "thin-links", "loss"]


def spread(seconds):
    millis = [round(value * 1000) for value in seconds]
    return f"{statistics.median(millis):.0f} ({min(millis)} to {max(millis)}) ms"


def measure_failovers(cluster, seconds):
    blocks = []
    transactions = []
    end = time.monotonic() + seconds
    while not blocks or time.monotonic() < end:
        lost = cluster.leader()
        time.sleep(1 + random.random() / 2)
        began = time.time()
        cluster.vanish(lost)
        survivor = random.choice([index for index in cluster.members if index != lost])
        until("a transaction", lambda: cluster.commit(survivor))
        transactions.append(time.time() - began)
        blocks.append(until("a block", lambda: cluster.first_logged("failover complete", began)) - began)
        # The other members refuse a new process for a second after the last data from the old one.
        time.sleep(max(0, began + 1.5 - time.time()))
        cluster.start(lost)
    return f"{len(blocks)} failovers; first block {spread(blocks)}; transaction {spread(transactions)}"


def repeat(action, pause):
    def run():
        while True:
            action()
            time.sleep(pause)

    threading.Thread(target=run, daemon=True).start()


def stall_disks(mark):
    mark.touch()
    time.sleep(random.uniform(0.05, 0.6))
    mark.unlink()


def count_elections(cluster, trial, seconds):
    metrics = ["evnode_raft_elections_total", "evnode_raft_leader_silences_total"]
    before = [cluster.total(metric) for metric in metrics]
    clients, size, pause = {"overload": (64, 2_000, 0), "thin-links": (8, 120_000, 0.5)}.get(trial, (2, 100, 0.1))
    outcomes = []
    for _ in range(clients):
        repeat(lambda: outcomes.append(cluster.commit(random.choice(cluster.members), size)), pause)
    if trial == "overload":
        for _ in range(8 * os.cpu_count()):
            subprocess.Popen(["sh", "-c", "while :; do :; done"])
    if trial == "slow-disk":
        repeat(lambda: stall_disks(cluster.directory / "stall"), 0.05)
    time.sleep(seconds)
    elections, silences = (cluster.total(metric) - earlier for metric, earlier in zip(metrics, before))
    return f"{elections} elections and {silences} silences in {seconds} s; {sum(outcomes)} transactions"


def run_side(options):
    """Runs one cluster. Its processes end with this one, which is the first of its PID namespace."""
    [trial], [voters], [round_trip] = options.trials, options.voters, options.round_trips
    directory = options.directory
    program = options.program
    flags = []
    if options.side == "baseline":
        program = options.baseline
        flags = ["--raft.detect_silence=false"]
    if trial == "slow-disk":
        if b"BATON_HANG_AT is" not in program.read_bytes():
            sys.exit(f"{program} has no fail points: run slow-disk with the test build")
        os.environ["BATON_HANG_AT"] = f"storage.after_append_before_sync:{directory / 'stall'}"
    faults = {"loss": {"loss": 0.01}, "thin-links": {"bits_per_second": 8e6}}.get(trial, {})
    cluster = Cluster(directory, program.resolve(), flags, voters, Links(round_trip, **faults))
    until("a first transaction", lambda: cluster.commit(cluster.leader()))
    if trial == "vanish":
        result = measure_failovers(cluster, options.seconds)
    else:
        result = count_elections(cluster, trial, options.seconds)
    print(f"{trial}, {voters} voters, {round_trip} ms, {options.side}: {result}", flush=True)


def run_sides(names, trial, voters, round_trip):
    directory = Path(tempfile.mkdtemp(prefix="baton-failover-"))
    isolated = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", sys.executable, *sys.argv]
    case = [f"--trials={trial}", f"--voters={voters}", f"--round-trips={round_trip}"]
    sides = []
    for side in names:
        (directory / side).mkdir()
        sides.append(subprocess.Popen([*isolated, *case, f"--side={side}", f"--directory={directory / side}"]))
    try:
        codes = [side.wait() for side in sides]
    finally:
        for side in sides:
            side.kill()
    if any(codes):
        sys.exit(f"the trial failed: the logs are in {directory}")
    return directory


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the baton binary")
    parser.add_argument("--baseline", type=Path, help="a 0.6.0 binary, which can omit the detection")
    parser.add_argument("--trials", nargs="+", choices=TRIALS, default=TRIALS)
    parser.add_argument("--voters", nargs="+", type=int, choices=[3, 5, 7], default=[3, 5])
    parser.add_argument("--round-trips", nargs="+", type=int, choices=TIMES, default=list(TIMES), help="in ms")
    parser.add_argument("--seconds", type=int, default=60, help="duration of each trial")
    parser.add_argument("--keep", action="store_true", help="keep homes and logs")
    parser.add_argument("--side", help=argparse.SUPPRESS)
    parser.add_argument("--directory", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.side:
        run_side(options)
        return
    if os.geteuid() != 0:
        parser.error("network namespaces need root")
    sides = ["baseline", "detection"] if options.baseline else ["detection"]
    for trial in options.trials:
        for voters in options.voters:
            for round_trip in options.round_trips:
                directory = run_sides(sides, trial, voters, round_trip)
                if options.keep:
                    print(f"homes and logs: {directory}", flush=True)
                else:
                    shutil.rmtree(directory)


if __name__ == "__main__":
    main()
