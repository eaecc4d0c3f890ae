import DecreeCommands
import DecreeLoops
import DecreeRESP
import DecreeRouting
import DecreeShardState
import Synchronization

/// The `LATENCY` command, and the subcommands of `MEMORY` that describe the node rather than a key.
enum LatencyAndMemoryCommands {
    static let all: [CommandSpecification] = [
        CommandSpecification(container: "latency", .server, since: "2.8.13", "A container for commands about latency.", latencySubcommands),
        CommandSpecification(container: "memory", .server, since: "4.0.0", "A container for commands about memory.", memorySubcommands),
    ]

    private static let allNodesRoutingTips: [CommandDescription.Tip] = [.anyOutput, .askAllNodes, .answerSpecially]

    private static let latencySubcommands: [CommandSpecification] = [
        makeLatencySubcommand("doctor", arity: 2, "Says in words how slow commands have been.") { _, events, gateway in
            .verbatim(latencyDoctorText(events, gateway))
        },
        makeLatencySubcommand("graph", arity: 3, "Draws the latest samples of an event.") { arguments, events, _ in
            guard arguments.text(2) == LatencyEvents.eventName, let longest = events.samples.map(\.milliseconds).max() else {
                return .error("ERR No samples available for event '\(arguments.prefix(2))'")
            }
            let bars: [String] = events.samples.map {
                "\($0.unixSecond) \(String(repeating: "#", count: Int(1 + 59 * $0.milliseconds / max(longest, 1)))) \($0.milliseconds) ms\n"
            }
            return .verbatim(bars.joined())
        },
        .makeHelpSubcommand("latency", .server, since: "2.8.13"),
        // Syntax: `LATENCY HISTOGRAM [command …]`.
        CommandSpecification(
            "latency|histogram", arity: -2, .adminCommandFlags, .server, tips: allNodesRoutingTips, since: "7.0.0", complexity: "O(N)",
            "Returns for each command how many calls took at most 1, 2, 4 … microseconds."
        ) { arguments, _, gateway in
            let names = Set<String>((2..<arguments.count).map { arguments.text($0).lowercased() })
            return .asyncReply { reply in
                gateway.gather {
                    $0.latencyRecorder.commandStatistics
                } completion: { loops in
                    reply(loops.reduce(into: PerCommandStatistics()) { $0.add($1) }.latencyHistogramReply(of: names))
                }
            }
        },
        makeLatencySubcommand("history", arity: 3, "Returns the latest samples of an event.") { arguments, events, _ in
            .array(
                arguments.text(2) == LatencyEvents.eventName
                    ? events.samples.map { .array([.integer($0.unixSecond), .integer($0.milliseconds)]) } : [])
        },
        makeLatencySubcommand("latest", arity: 2, "Returns the latest and the longest sample of each event.") { _, events, _ in
            .array(
                events.samples.suffix(1).map {
                    .array([
                        .text(LatencyEvents.eventName), .integer($0.unixSecond), .integer($0.milliseconds),
                        .integer(events.highestLatencyMilliseconds),
                    ])
                })
        },
        makeLatencySubcommand("reset", arity: -2, tips: [.askAllNodes, .allSucceed], "Forgets the samples of some events, or of all.") {
            arguments, events, gateway in
            guard arguments.count == 2 || (2..<arguments.count).contains(where: { arguments.text($0) == LatencyEvents.eventName }) else {
                return .integer(0)
            }
            gateway.shared.latencyEvents.withLock { $0 = LatencyEvents() }
            return .integer(events.samples.isEmpty ? 0 : 1)
        },
    ]

    private static func makeLatencySubcommand(
        _ name: String, arity: Int, tips: [CommandDescription.Tip] = allNodesRoutingTips, _ summary: String,
        reply: @escaping @Sendable (Arguments, LatencyEvents, Gateway) -> Reply
    ) -> CommandSpecification {
        CommandSpecification("latency|\(name)", arity: arity, .adminCommandFlags, .server, tips: tips, since: "2.8.13", summary) {
            arguments, _, gateway in .reply(reply(arguments, gateway.shared.latencyEvents.withLock { $0 }, gateway))
        }
    }

    private static func latencyDoctorText(_ events: LatencyEvents, _ gateway: Gateway) -> String {
        let threshold = gateway.options.slowLog.latencyMonitorThresholdMilliseconds
        guard !events.samples.isEmpty else {
            return threshold == 0
                ? "Nothing is measured. CONFIG SET latency-monitor-threshold MILLISECONDS begins that.\n"
                : "No command has taken \(threshold) ms.\n"
        }
        return
            "There were slow commands in \(events.samples.count) seconds, the longest with \(events.highestLatencyMilliseconds) ms. A command's time includes "
            + "the way to its leader and to a majority. SLOWLOG GET names the commands, and decree status shows lags and round trips.\n"
    }

    private static let memorySubcommands: [CommandSpecification] = [
        makeMemorySubcommand("doctor", "Says in words what takes the node's memory.") { usage in
            .verbatim(
                "The node has \(usage.resident >> 20) MiB, of which \(usage.clients >> 20) MiB are requests and replies of its clients. "
                    + "Keys are on disk: cache-bytes in the cluster file bounds their caches.\n")
        },
        .makeHelpSubcommand("memory", .server, since: "4.0.0"),
        makeMemorySubcommand("malloc-stats", "Says that the allocator has no statistics.") { _ in
            .verbatim("Stats not supported for the current allocator")
        },
        makeMemorySubcommand("purge", tips: [.askAllShards, .allSucceed], "Answers OK: the allocator returns memory by itself.") { _ in .ok
        },
        makeMemorySubcommand("stats", "Returns what takes the node's memory.") { usage in
            let fields: [(String, Int)] = [
                ("peak.allocated", usage.peak), ("total.allocated", usage.resident), ("replication.backlog", 0), ("clients.slaves", 0),
                ("clients.normal", usage.clients), ("keys.count", usage.keyCount), ("dataset.bytes", 0),
                ("overhead.total", usage.resident),
            ]
            return .map(fields.flatMap { [.text($0), .integer(Int64($1))] })
        },
    ]

    private typealias NodeMemoryFigures = (peak: Int, resident: Int, clients: Int, keyCount: Int)

    private static func makeMemorySubcommand(
        _ name: String, tips: [CommandDescription.Tip] = [.anyOutput, .askAllShards, .answerSpecially], _ summary: String,
        reply: @escaping @Sendable (NodeMemoryFigures) -> Reply
    ) -> CommandSpecification {
        CommandSpecification("memory|\(name)", arity: 2, [], .server, tips: tips, since: "4.0.0", summary) { _, _, gateway in
            .asyncReply { completion in
                gateway.info.countKeys(gateway) { counts in
                    gateway.service.info { sections in
                        func number(_ name: String) -> Int {
                            sections.lazy.flatMap(\.fields).first { $0.0 == name }.flatMap { Int($0.1) } ?? 0
                        }
                        let memory = gateway.shared.clientMemoryTotals
                        let clients = memory.incompleteRequestBytes + memory.requestMemoryLimit.usedBytes + memory.unsentReplyBytes
                        completion(reply((number("used_memory_peak"), number("used_memory"), clients, Int(counts.keyCount))))
                    }
                }
            }
        }
    }
}
