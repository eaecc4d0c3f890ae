#!/usr/bin/env python3
"""Whether two event loops share a node's work evenly, and what the second one costs.

    event_loops.py EXECUTABLE [--rounds N] [--seconds N] [--clients N] [--pipeline N] [--mixes set get]

One node, two shards, full load on both from every client. Runs with one loop and with two alternate; the figures are medians. The
load generator's CPU time is counted apart. The less busy loop must have 80 % of the other's CPU time, and two loops must do 90 % of
the operations that one does in a second of the node's CPU."""

import argparse
import glob
import os
import statistics

import report
from cluster import Cluster, Resp

NODE = "dc1"
SHARDS = '  shard1: { keys: "a*" }\n  shard2: { keys: "b*" }'


def main():
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("executable")
    arguments.add_argument("--rounds", type=int, default=5)
    arguments.add_argument("--seconds", type=float, default=5)
    arguments.add_argument("--clients", type=int, default=256)
    arguments.add_argument("--pipeline", type=int, default=1)
    arguments.add_argument("--mixes", nargs="+", default=["set", "get"])
    options = arguments.parse_args()
    runs = {mix: {1: [], 2: []} for mix in options.mixes}
    for number in range(options.rounds):
        for loops in (2, 1) if number % 2 else (1, 2):
            with Cluster(options.executable, SHARDS, nodes=(NODE,), options=("--event-loops", str(loops))) as cluster:
                load(cluster, options, "set", 0.5, "--fill")
                for mix in options.mixes:
                    runs[mix][loops].append(measure(cluster, options, mix))
    judge(runs)


def judge(runs):
    rows, findings = [], []
    for mix, by_loops in runs.items():
        one, two = ({name: statistics.median(run[name] for run in found) for name in found[0]} for found in by_loops.values())
        rows += [(mix, 1, *one.values()), (mix, 2, *two.values())]
        if two["balance"] < 0.8:
            findings.append(f"{mix}: one loop has {two['balance']:.0%} of the other's CPU time")
        share = two["per_cpu_second"] / one["per_cpu_second"]
        if share < 0.9:
            findings.append(f"{mix}: two loops do {share:.0%} of what one does in a second of CPU")
    report.table(("mix", "loops", "per second", "per second of CPU", "less busy loop / busier", "generator's CPU seconds"), rows)
    report.finish("event_loops", runs)
    report.complain(findings)


def measure(cluster, options, mix):
    before = totals(cluster)
    load(cluster, options, mix, options.seconds)
    commands, generator, node, *loops = (after - earlier for after, earlier in zip(totals(cluster), before))
    return {"per_second": round(commands / options.seconds), "per_cpu_second": round(commands / node),
            "balance": round(min(loops) / max(loops), 2), "generator_seconds": round(generator, 2)}


def load(cluster, options, mix, seconds, *more):
    code, output = cluster.run(
        "bench", "run", "--endpoint", cluster.endpoint(NODE), "--prefixes", "ab", "--keys", "10000", "--mix", mix, "--warm-up", "0",
        "--clients", str(options.clients), "--pipeline", str(options.pipeline), "--seconds", str(seconds), *more, seconds=seconds + 60)
    if code != 0:
        raise SystemExit(output)


def totals(cluster):
    """The commands so far, then the CPU seconds of the generators, of the node, and of each of its loops."""
    connection = Resp(cluster.clients[NODE])
    commands = int(connection("INFO", "stats").split(b"total_commands_processed:")[1].split()[0])
    connection.close()
    process = f"/proc/{cluster.processes[NODE].pid}"
    threads = sorted(name_and_seconds(path) for path in glob.glob(process + "/task/*"))
    # NIO's threads are named NIO-ELT-group-#number. The HTTP port's loop belongs to a later group.
    group = next(name for name, _ in threads if name.startswith("NIO-ELT")).split("#")[0]
    loops = [seconds for name, seconds in threads if name.startswith(group)]
    times = os.times()
    return [commands, times.children_user + times.children_system, name_and_seconds(process)[1], *loops]


def name_and_seconds(path):
    with open(path + "/stat") as file:
        name, rest = file.read().split("(", 1)[1].rsplit(")", 1)
    return name, sum(map(int, rest.split()[11:13])) / os.sysconf("SC_CLK_TCK")


if __name__ == "__main__":
    main()
