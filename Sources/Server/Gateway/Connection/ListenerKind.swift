/// The listener that has accepted a connection.
package enum ListenerKind: Hashable, Sendable, CaseIterable {
    case client
    /// The port at which the node answers only the commands of a Redis Sentinel.
    case sentinel
    case socket
}
