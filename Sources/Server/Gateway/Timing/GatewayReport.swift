import DecreeLoops
package import DecreeRouting

/// A snapshot of a node's statistics about its clients and their commands, summed over all event loops. `INFO` shows the same numbers.
package struct GatewayReport: Sendable {
    package let counters: GatewayCounters
    package let times: CommandTimes
    package let transactions: TransactionCounts
    package let clientCount: Int
    package let clientsMax: Int
    /// The bytes buffered for requests that have only partly arrived, over all clients. Clients that buffer very little are not counted,
    /// here or in the two totals below.
    package let unfinishedRequestBytes: Int
    package let waitingRequestBytes: Int
    package let waitingReplyBytes: Int
}

extension Gateway {
    package func report(completion: @escaping (GatewayReport) -> Void) {
        gather { gateway in
            (counters: gateway.counters, times: gateway.clock.times, transactions: gateway.service.transactionCounts)
        } completion: { [self] loops in
            var sum = loops[0]
            for other in loops.dropFirst() {
                sum.counters.add(other.counters)
                sum.times.add(other.times)
                sum.transactions.add(other.transactions)
            }
            completion(
                GatewayReport(
                    counters: sum.counters, times: sum.times, transactions: sum.transactions, clientCount: connectedClients,
                    clientsMax: options.clientsMax,
                    unfinishedRequestBytes: shared.memory.unfinishedRequestBytes, waitingRequestBytes: shared.memory.requestLimit.bytes,
                    waitingReplyBytes: shared.memory.waitingReplyBytes))
        }
    }
}
