#!/usr/bin/env python3
"""A cluster grows under load: three nodes become six, a shard is split in four, and an old node leaves, by two edits of the cluster file.

Clients in three datacenters check every answer, while nodes and `decree apply` are killed. An application at dc2, which is never killed,
keeps its connections, transactions, script and subscription. The exit code is 1 if anything was lost or wrong, or the application noticed."""

import argparse
import collections
import contextlib
import ctypes
import itertools
import os
import random
import shutil
import subprocess
import sys
import threading
import time

import report
from cluster import NODES, Cluster, Resp, RespError, free_ports, wait_for

SIX = tuple(f"dc{number}" for number in range(1, 7))
FIRST = {"shard1": 'keys: "a*", leader: dc1', "shard2": 'keys: "b*", leader: dc2'}
GROWN = {
    "shard1": 'keys: "a..a25", nodes: [dc2, dc3, dc4], leader: dc3',
    "part2": 'keys: "a25..a50", from: shard1, nodes: [dc4, dc5, dc6], leader: dc4',
    "part3": 'keys: "a50..a75", from: shard1, nodes: [dc3, dc4, dc5], leader: dc5',
    "part4": 'keys: "a75..b", from: shard1, nodes: [dc2, dc4, dc6], leader: dc6',
    "shard2": 'keys: "b*", nodes: [dc2, dc4, dc6], leader: dc2',
}
FAMILIES = 'family-delimiter: ":"'
COUNTERS = ("a10:count", "a35:count", "a60:count", "a85:count", "b:count")
VALUE_BYTES = 4000
USAGE = ("node", "replicas", "tables MB", "ledgers MB", "snapshots MB", "memory MB")
CLONE_NEWNET = 0x40000000


class Machines(Cluster):
    """Each node has a cluster file of its own, or joins. Node n lies in datacenter (n - 1) % 3 + 1."""

    def __init__(self, executable, names, first, shards, settings="", released=None, spaces=None):
        super().__init__(executable, start_seconds=300)
        self.nodes, self.spaces = list(first), spaces or {}
        self.programs = dict.fromkeys(first, released)
        ports = free_ports(2 * len(names))
        hosts = [f"10.78.0.{place + 1}" if spaces else "127.0.0.1" for place in range(len(names))]
        self.clients = dict(zip(names, zip(hosts, ports)))
        self.peers = dict(zip(names, zip(hosts, ports[len(names):])))
        self.edit(first, shards, settings)
        for node in first:
            shutil.copy(self.config, self.data(node) + ".yaml")

    def edit(self, nodes, shards, settings="", removed=()):
        lines = ["cluster: growth", "nodes:"]
        for place, node in enumerate(nodes):
            fields = "{ datacenter: Datacenter%d, peer: %s:%d, client: %s:%d }" % (place % 3 + 1, *self.peers[node], *self.clients[node])
            lines.append(f"  {node}: {'removed' if node in removed else fields}")
        lines += ["shards:", *(f"  {name}: {{ {fields} }}" for name, fields in shards.items()), settings]
        with open(self.config, "w") as file:
            file.write("\n".join(lines) + "\n")

    def endpoint(self, node):
        return "%s:%d" % self.clients[node]

    def command(self, node):
        source = ["--config", self.data(node) + ".yaml"] if node in self.programs else ["--join", self.endpoint("dc2")]
        program = self.programs.get(node) or self.executable
        return [*self.spaces.get(node, ()), program, "serve", *source, "--node", node, "--data", self.data(node)]

    def usage(self):
        """Of each node: its replicas, the megabytes of their tables, ledgers and snapshots, and those of its resident memory."""
        usage = {}
        for node in self.nodes:
            sizes = [self.sizes(node, shard["name"]) for shard in self.status(node)["shards"] if shard["role"] != "none"]
            with open(f"/proc/{self.processes[node].pid}/statm") as file:
                memory = int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")
            counts = [sum(size[kind] + size.get(f"{kind}-wal", 0) for size in sizes) for kind in ("table", "ledger", "snapshots")] + [memory]
            usage[node] = (len(sizes), *map(report.megabytes, counts))
        return usage


class Load:
    """Clients count together, and read the counters. No answer may be older than one that was given before its question."""

    def __init__(self, cluster, rate):
        self.cluster, self.interval = cluster, 3 * len(COUNTERS) / rate
        self.phase, self.is_running, self.findings, self.rounds = "before", True, [], 0
        self.lock = threading.Lock()
        self.seen, self.attempts, self.errors = collections.Counter(), collections.Counter(), collections.Counter()
        self.results, self.latencies = collections.defaultdict(set), collections.defaultdict(list)
        self.written_at, self.pauses = dict.fromkeys(COUNTERS, time.monotonic()), collections.defaultdict(float)
        self.threads = [threading.Thread(target=self.count, args=(key, SIX[place::3])) for key in COUNTERS for place in range(3)]
        self.threads.append(threading.Thread(target=self.application))

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.is_running = False
        for thread in self.threads:
            thread.join()

    def count(self, key, datacenter):
        for node in itertools.takewhile(lambda _: self.is_running, itertools.cycle(datacenter)):
            try:
                with contextlib.closing(Resp(self.cluster.clients[node], 15)) as connection:
                    while self.is_running and node in self.cluster.nodes:
                        self.call(connection, random.choice(("INCR", "INCR", "GET")), key)
                        time.sleep(self.interval)
            except RespError as error:
                self.errors[str(error).split()[0]] += 1
            except OSError:
                time.sleep(0.05)

    def call(self, connection, verb, key):
        writes, began = verb == "INCR", time.monotonic()
        with self.lock:
            least = self.seen[key] + writes
            self.attempts[key] += writes
        value = int(connection(verb, key) or 0)
        with self.lock:
            now = time.monotonic()
            if not least <= value <= self.attempts[key] or writes and value in self.results[key]:
                self.findings.append(f"{verb} {key} gave {value}: twice, or not from {least} to {self.attempts[key]}")
            self.seen[key] = max(self.seen[key], value)
            self.latencies[self.phase].append(now - began)
            if writes:
                self.results[key].add(value)
                self.pauses[self.phase] = max(self.pauses[self.phase], now - self.written_at[key])
                self.written_at[key] = now

    def application(self):
        """Moves money within one family. It never reconnects, and repeats nothing."""
        one, other = "a85:one", "a85:other"
        try:
            ask, listener = (Resp(self.cluster.clients["dc2"], 15) for _ in range(2))
            script = ask("SCRIPT", "LOAD", "return {redis.call('DECR', KEYS[1]), redis.call('INCR', KEYS[2])}")
            listener("SUBSCRIBE", "news")
            ask("WATCH", one)
            while self.is_running:
                moved = 2 * self.rounds
                for words in (("MULTI",), ("DECR", one), ("INCR", other)):
                    ask(*words)
                answers = [ask("EXEC"), ask("EVALSHA", script, 2, one, other)]
                if answers != [[-moved - 1, moved + 1], [-moved - 2, moved + 2]]:
                    raise RespError(f"{answers} after {moved} transfers")
                ask("WATCH", one)
                ask("PUBLISH", "news", moved)
                if int(listener.read()[2]) != moved:
                    raise RespError("a message is missing")
                self.rounds += 1
                time.sleep(self.interval)
        except (OSError, RespError) as error:
            self.findings.append(f"the application has noticed: {error}")


def value_of(key):
    return key.encode().ljust(VALUE_BYTES, b".")


def families(megabytes):
    """Batches of keys, each within one of a hundred families."""
    count = max(100, int(megabytes * 1e6) // VALUE_BYTES // 25)
    return ([f"a{batch % 100:02}:{batch}.{place}" for place in range(25)] for batch in range(count))


def fill(cluster, node, batches):
    ask = Resp(cluster.clients[node], 60)
    for keys in batches:
        wait_for(lambda: ask("MSET", *(word for key in keys for word in (key, value_of(key)))), 120, f"a write of {keys[0]}")


def renew_logs(cluster, node, seconds):
    """Gives each shard more small writes than `log-slots`, so that its log no longer holds the rows that were loaded or moved."""
    ask = Resp(cluster.clients[node], 60)
    # The rows are given up once the tables are durable, and only writes after that take their places.
    for thousands in (80, 10):
        for key in COUNTERS * thousands:
            ask.socket.sendall(f"SET {key}.other 1\r\n".encode() * 1000)
            for _ in range(1000):
                ask.read()
        time.sleep(seconds)


def lost(cluster, node, batches):
    ask, findings = Resp(cluster.clients[node], 60), []
    for keys in batches:
        values = wait_for(lambda: ask("MGET", *keys), 120, f"a read of {keys[0]}")
        findings += [f"{key} is lost" for key, value in zip(keys, values) if value != value_of(key)]
    return findings


def apply(cluster, kills=0, joining=()):
    """Runs the command until it succeeds. Each of the first runs is killed together with a node."""
    for attempt in range(kills + 3):
        with subprocess.Popen([cluster.executable, "apply", "--config", cluster.config, "--wait", "120"], stdout=sys.stderr) as command:
            try:
                for node in joining if attempt == 0 else ():
                    wait_for(lambda: any(known["name"] == node for known in cluster.status("dc2")["nodes"]), 60, "the new map")
                    cluster.start(node)
                    cluster.nodes.append(node)
                    wait_for(lambda: cluster.status(node), 60, node)
                if command.wait(random.uniform(1, 4) if attempt < kills else 7200) == 0:
                    return
            except subprocess.TimeoutExpired:
                victim = random.choice([node for node in cluster.nodes if node != "dc2"])
                print(f"kill -9 of decree apply and of {victim}", flush=True)
                command.kill()
                cluster.kill(victim)
                cluster.start(victim)
                wait_for(lambda: cluster.status(victim), 120, victim)
            finally:
                command.kill()
    raise SystemExit("decree apply does not succeed")


def upgrade(cluster):
    for node in NODES:
        cluster.stop(node)
        cluster.programs[node] = None
        cluster.start(node)
        cluster.wait_until_writable(300)
    wait_for(lambda: all(shard["featureLevel"] > 1 for node in NODES for shard in cluster.status(node)["shards"]), 60, "the new level")


def grow(cluster, kills):
    cluster.edit(SIX, GROWN, FAMILIES)
    apply(cluster, kills, joining=SIX[3:])
    cluster.nodes.remove("dc1")
    cluster.edit(SIX, GROWN, FAMILIES, removed=["dc1"])
    apply(cluster, min(kills, 1))
    cluster.stop("dc1")


def split(cluster):
    cluster.edit(NODES, FIRST, FAMILIES)
    code, text = cluster.run("balance", "--plan", "--config", cluster.config, "--split", "shard1")
    if code != 0:
        raise SystemExit(text)
    halves = dict(line.strip(" }").split(": { ") for line in text.splitlines()[:2])
    cluster.edit(NODES, {**FIRST, **halves}, FAMILIES)
    apply(cluster)


def change_under_load(options):
    with Machines(options.executable, SIX, NODES, FIRST, released=options.released) as cluster:
        fill(cluster, "dc1", families(options.megabytes))
        if options.released:
            upgrade(cluster)
        with Load(cluster, options.rate) as load:
            time.sleep(options.seconds)
            usage = {"before": cluster.usage()}
            load.phase, began = "during", time.monotonic()
            if options.split_only:
                split(cluster)
            else:
                grow(cluster, options.kills)
            load.phase, seconds = "after", round(time.monotonic() - began, 1)
            time.sleep(options.seconds)
            usage["after"] = cluster.usage()
        for key in COUNTERS:
            load.call(Resp(cluster.clients["dc3"], 15), "INCR", key)
        renew_logs(cluster, "dc3", 2 * options.seconds)
        usage["later"] = cluster.usage()
        findings = load.findings + lost(cluster, "dc3", families(options.megabytes))
        findings += [f"{node} has ended" for node in cluster.nodes if not cluster.is_running(node)]
        cluster.keeps = bool(findings)
    phases = [(phase, len(times), *(round(1000 * span, 1) for span in (report.percentile(times, 0.99), max(times), load.pauses[phase])))
              for phase, times in load.latencies.items()]
    report.table(("", "commands", "p99 ms", "longest ms", "longest time without a write of a key, ms"), phases)
    rows = [(when, node, *figures) for when, nodes in usage.items() for node, figures in nodes.items()]
    report.table(("", *USAGE), rows)
    return {"seconds": seconds, "phases": phases, "usage": usage, "errors": load.errors, "application_rounds": load.rounds}, findings


def make_spaces(names, stack):
    """Moves this process into a network of its own, with a bridge to a namespace for each node. They end with the process."""
    if ctypes.CDLL(None).unshare(CLONE_NEWNET) != 0:
        raise SystemExit("network namespaces can't be made: run this as root")

    def ip(prefix, *lines):
        subprocess.run([*prefix, "ip", "-batch", "-"], input="\n".join(lines) + "\n", text=True, check=True)

    ip((), "link set lo up", "link add hub type bridge", "address add 10.78.0.254/24 dev hub", "link set hub up")
    spaces = {}
    for number, node in enumerate(names, 1):
        holder = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        stack.enter_context(holder).stdout.readline()
        spaces[node] = ("nsenter", f"--net=/proc/{holder.pid}/ns/net")
        ip((), f"link add port{number} type veth peer name wire netns {holder.pid}", f"link set port{number} master hub up")
        ip(spaces[node], "link set lo up", f"address add 10.78.0.{number}/24 dev wire", "link set wire up")
    return spaces


def lose_datacenter(options):
    names = [f"dc{number + 1}" for number in range(options.namespaces)]
    prefixes = ["a", "b"] + [f"c{number:04}" for number in range(options.shards - 2)]
    shards = {f"s{prefix}": f'keys: "{prefix}*"' for prefix in prefixes}
    early, late = ([[f"{prefix}:{word}{place}" for place in range(5)] for prefix in prefixes] for word in ("early", "late"))
    with contextlib.ExitStack() as stack:
        spaces = make_spaces(names, stack)
        began = time.monotonic()
        cluster = stack.enter_context(Machines(options.executable, names, names, shards, "replicas: 3", spaces=spaces))
        fill(cluster, "dc1", early)
        started = time.monotonic() - began
        wait_for(lambda: cluster.status(names[-1])["map"]["epoch"], 60, "the map")
        report.table(USAGE, [(node, *row) for node, row in cluster.usage().items()])
        cluster.kill(*names[::3])
        began = time.monotonic()
        fill(cluster, "dc2", late)
        recovered = time.monotonic() - began
        findings = lost(cluster, "dc3", early + late)
        wait_for(lambda: Resp(cluster.clients["dc3"], 15)("DECREE", "MAP"), 60, "the map without a datacenter")
        cluster.keeps = bool(findings)
    return {"seconds_until_all_shards_written": round(started, 1), "the_same_after_the_loss": round(recovered, 1)}, findings


def main():
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("executable")
    arguments.add_argument("--megabytes", type=float, default=200, help="the size of the shard that is split, at least 10")
    arguments.add_argument("--seconds", type=float, default=20, help="of load before the change, and after it")
    arguments.add_argument("--rate", type=float, default=750, help="commands a second of the checking clients, at most")
    arguments.add_argument("--kills", type=int, default=4, help="how often a node and decree apply are killed during the first edit")
    arguments.add_argument("--split-only", action="store_true", help="only split the shard in the middle, and kill nothing")
    arguments.add_argument("--released", metavar="PROGRAM", help="begin with this program, and upgrade first")
    arguments.add_argument("--namespaces", type=int, metavar="NODES", help="instead: so many nodes lose a datacenter; needs root")
    arguments.add_argument("--shards", type=int, default=200, help="with --namespaces")
    options = arguments.parse_args()
    figures, findings = (lose_datacenter if options.namespaces else change_under_load)(options)
    report.finish("cluster_growth", {**figures, "wrong": len(findings)})
    report.complain(findings)


if __name__ == "__main__":
    main()
