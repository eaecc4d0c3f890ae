import DecreeLoops
package import DecreeRouting

/// A snapshot of a node's statistics about its clients and their commands, summed over all event loops. `INFO` shows the same numbers.
package struct GatewayStatistics: Sendable {
    package let counters: GatewayCounters
    package let latencyMetrics: CommandLatencyMetrics
    package let transactionCounts: CrossShardTransactionCounts
    package let clientCount: Int
    package let clientsMax: Int
    /// The bytes buffered for requests that have only partly arrived, over all clients. Clients that buffer very little are not counted,
    /// here or in the two totals below.
    package let partlyReceivedRequestBytes: Int
    package let queuedRequestBytes: Int
    package let unsentReplyBytes: Int
}

extension Gateway {
    package func collectStatistics(completion: @escaping (GatewayStatistics) -> Void) {
        gather { gateway in
            (counters: gateway.counters, times: gateway.latencyRecorder.latencyMetrics, transactions: gateway.service.transactionCounts)
        } completion: { [self] loops in
            var sum = loops[0]
            for other in loops.dropFirst() {
                sum.counters.add(other.counters)
                sum.times.add(other.times)
                sum.transactions.add(other.transactions)
            }
            completion(
                GatewayStatistics(
                    counters: sum.counters, latencyMetrics: sum.times, transactionCounts: sum.transactions,
                    clientCount: connectedClientCount,
                    clientsMax: options.clientsMax,
                    partlyReceivedRequestBytes: shared.clientMemoryTotals.incompleteRequestBytes,
                    queuedRequestBytes: shared.clientMemoryTotals.requestMemoryLimit.usedBytes,
                    unsentReplyBytes: shared.clientMemoryTotals.unsentReplyBytes))
        }
    }
}
