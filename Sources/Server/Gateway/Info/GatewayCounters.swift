import DecreeCommands

/// Totals of the gateway since it started.
package struct GatewayCounters: Hashable, Sendable {
    package internal(set) var connections: UInt64 = 0
    package internal(set) var rejectedConnections: UInt64 = 0
    /// Every request that could be parsed, including those answered with an error.
    package internal(set) var commands: UInt64 = 0
    package internal(set) var protocolErrors: UInt64 = 0
    package internal(set) var inputBytes: UInt64 = 0
    package internal(set) var outputBytes: UInt64 = 0
    /// Clients that were disconnected because they did not take their replies.
    package internal(set) var stalledConnections: UInt64 = 0
    /// Subscribers that were cut off because they did not take their messages.
    package internal(set) var cutSubscribers: UInt64 = 0
    /// Subscribers that were disconnected because messages from another node were lost.
    package internal(set) var subscribersWithLosses: UInt64 = 0
    /// Clients that did not encrypt where they have to.
    package internal(set) var refusedPlain: UInt64 = 0
    /// Wrong names and passwords.
    package internal(set) var refusedAuthentications: UInt64 = 0
    /// Requests that the ACLs denied, by the cause.
    package internal(set) var refusedCommands: UInt64 = 0
    package internal(set) var refusedKeys: UInt64 = 0
    package internal(set) var refusedChannels: UInt64 = 0

    /// Reads of keys that have found something, or nothing.
    private(set) var hits: UInt64 = 0
    private(set) var misses: UInt64 = 0

    mutating func countRead(isHit: Bool) { if isHit { hits += 1 } else { misses += 1 } }

    mutating func count(read outcome: Outcome) {
        switch outcome {
        case .value(nil), .values([]), .items([]), .integer(0), .type(nil): misses += 1
        case .failed: break
        default: hits += 1
        }
    }

    mutating func add(_ other: GatewayCounters) {
        let counters: [WritableKeyPath<GatewayCounters, UInt64>] = [
            \.connections, \.rejectedConnections, \.commands, \.protocolErrors, \.inputBytes, \.outputBytes, \.stalledConnections,
            \.cutSubscribers, \.subscribersWithLosses, \.refusedPlain, \.refusedAuthentications, \.refusedCommands, \.refusedKeys,
            \.refusedChannels, \.hits,
            \.misses,
        ]
        for counter in counters { self[keyPath: counter] += other[keyPath: counter] }
    }
}
