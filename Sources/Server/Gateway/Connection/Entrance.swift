/// The listener that has accepted a connection.
package enum Entrance: Hashable, Sendable, CaseIterable {
    case client
    /// The port at which the node is only a Sentinel.
    case sentinel
    /// The Unix socket.
    case socket
}
