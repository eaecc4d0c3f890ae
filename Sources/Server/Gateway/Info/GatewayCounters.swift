import DecreeRESP
import DecreeCommands

/// The counters of one event loop's connections, commands and errors, for `INFO` and `/metrics`. They run from the node's start or the last
/// `CONFIG RESETSTAT`.
package struct GatewayCounters: Hashable, Sendable {
    package internal(set) var connectionsReceived: UInt64 = 0
    package internal(set) var connectionsOverClientLimit: UInt64 = 0
    package internal(set) var disconnectsForIdleness: UInt64 = 0
    /// The number of requests that could be parsed, including those answered with an error.
    package internal(set) var commandsProcessed: UInt64 = 0
    package internal(set) var protocolErrors: UInt64 = 0
    package internal(set) var inputBytes: UInt64 = 0
    package internal(set) var outputBytes: UInt64 = 0
    /// The number of clients that were disconnected because they did not read their replies.
    package internal(set) var disconnectsForUnreadReplies: UInt64 = 0
    /// The number of subscribers that were disconnected because they did not read their messages.
    package internal(set) var disconnectsForUnreadMessages: UInt64 = 0
    /// Subscribers that were disconnected because messages from another node were lost.
    package internal(set) var disconnectsForLostMessages: UInt64 = 0
    /// The number of connections that were refused because they did not use TLS where it is required.
    package internal(set) var refusedPlaintextConnections: UInt64 = 0
    /// The number of logins that failed because of a wrong user name or password.
    package internal(set) var failedAuthentications: UInt64 = 0
    /// The number of requests that ACLs denied because of the command. `aclKeyDenials` counts those denied because of a key or database,
    /// and `aclChannelDenials` because of a channel.
    package internal(set) var aclCommandDenials: UInt64 = 0
    package internal(set) var aclKeyDenials: UInt64 = 0
    package internal(set) var aclChannelDenials: UInt64 = 0

    /// The number of key reads that found something. `keyspaceMisses` counts those that found nothing.
    private(set) var keyspaceHits: UInt64 = 0
    private(set) var keyspaceMisses: UInt64 = 0

    mutating func countKeyspaceLookup(isHit: Bool) { if isHit { keyspaceHits += 1 } else { keyspaceMisses += 1 } }

    mutating func countHitOrMiss(of outcome: Outcome) {
        switch outcome {
        case .value(nil), .values([]), .items([]), .integer(0), .type(nil): keyspaceMisses += 1
        case .failed: break
        default: keyspaceHits += 1
        }
    }

    mutating func add(_ other: GatewayCounters) {
        let counters: [WritableKeyPath<GatewayCounters, UInt64>] = [
            \.connectionsReceived, \.connectionsOverClientLimit, \.disconnectsForIdleness, \.commandsProcessed, \.protocolErrors,
            \.inputBytes, \.outputBytes,
            \.disconnectsForUnreadReplies,
            \.disconnectsForUnreadMessages, \.disconnectsForLostMessages, \.refusedPlaintextConnections, \.failedAuthentications,
            \.aclCommandDenials, \.aclKeyDenials,
            \.aclChannelDenials, \.keyspaceHits,
            \.keyspaceMisses,
        ]
        for counter in counters { self[keyPath: counter] += other[keyPath: counter] }
    }
}
