#!/usr/bin/env python3
"""Three nodes with many shards: how soon all are led, what an idle node costs, and how fast ten of the shards are beside the others."""

import argparse
import json
import os
import re
import statistics
import time

from cluster import NODES, Cluster, wait_for

ACTIVE = "abcdefghij"


def shard_lines(count):
    prefixes = list(ACTIVE) + [f"z{number:04}" for number in range(count - len(ACTIVE))]
    return "\n".join(f'  s{prefix}: {{ keys: "{prefix}*", leader: {NODES[place % 3]} }}' for place, prefix in enumerate(prefixes))


class Elections:
    """The elections from now on. They are read from the logs, since a status of so many shards would keep the nodes busy."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.offsets = {node: cluster.log_size(node) if os.path.exists(cluster.log(node)) else 0 for node in NODES}
        self.began = time.monotonic()
        self.shards = []

    def read(self):
        for node in NODES:
            lines = self.cluster.log_text(node, self.offsets[node]).rpartition("\n")[0]
            self.offsets[node] += len(lines.encode())
            self.shards += re.findall(r"\b(s[a-z]\d*): leads ", lines)
        return self.shards

    def seconds_until(self, shards):
        wait_for(lambda: shards <= set(self.read()), 300, "leaders")
        return round(time.monotonic() - self.began, 2)


def usage(cluster, node):
    """Seconds of CPU, threads, and resident megabytes."""
    with open(f"/proc/{cluster.processes[node].pid}/stat") as file:
        fields = file.read().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK"), int(fields[17]), int(fields[21]) * os.sysconf("SC_PAGE_SIZE") / 1e6


def idle(cluster, seconds):
    elections, before = Elections(cluster), [usage(cluster, node) for node in NODES]
    time.sleep(seconds)
    after = [usage(cluster, node) for node in NODES]
    return {
        "percent_of_a_core": round(max(now[0] - then[0] for now, then in zip(after, before)) / seconds * 100, 1),
        "threads": max(now[1] for now in after),
        "mb": round(max(now[2] for now in after)),
        "elections": len(elections.read()),
    }


def writes_per_second(cluster):
    path = os.path.join(cluster.directory, "load.json")
    cluster.run("bench", "--endpoint", cluster.endpoint("dc1"), "--clients", "64", "--seconds", "4", "--prefixes", ACTIVE, "--json", path)
    with open(path) as file:
        return round(json.load(file)["perSecond"])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("executable")
    parser.add_argument("--shards", type=int, default=1000)
    parser.add_argument("--idle-seconds", type=int, default=60)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    lines = shard_lines(options.shards)
    names = set(re.findall(r"(\w+): \{", lines))
    many = Cluster(options.executable, lines, start_seconds=300)
    first = Elections(many)
    with many:
        print("first start, s:", first.seconds_until(names), flush=True)
        time.sleep(20)
        print("idle:", idle(many, options.idle_seconds), flush=True)
        results = {name: [] for name in ("ten among all, writes/s", "ten alone, writes/s", "leader killed, s", "all started again, s")}
        among, alone, killed, started = results.values()
        with Cluster(options.executable, shard_lines(len(ACTIVE))) as few:
            for _ in range(options.rounds):
                among.append(writes_per_second(many))
                alone.append(writes_per_second(few))
        for _ in range(options.rounds):
            time.sleep(12)
            led = {shard["name"] for shard in many.status("dc1")["shards"] if shard["role"] == "leader"}
            time.sleep(1)
            elections = Elections(many)
            many.kill("dc1")
            killed.append(elections.seconds_until(led))
            many.kill("dc2", "dc3")
            elections = Elections(many)
            for node in NODES:
                many.start(node)
            started.append(elections.seconds_until(names))
        for name, values in results.items():
            print(f"{name}: {statistics.median(values)} of {values}")


main()
