package import NIOCore

/// What one client, and all of them together, may take of the HTTP port.
package struct HTTPLimits: Hashable, Sendable {
    /// Further connections get one line, and are closed.
    package var connectionsMax = 64
    /// The size of a request with all of its header, in bytes. A longer one ends the connection.
    package var requestBytesMax = 16 << 10
    /// A connection is closed that sends no request for this long. Prometheus asks once a minute at least.
    package var idleTime = TimeAmount.seconds(120)
    /// From a request's first byte to its last one, and from there until the client has taken the answer.
    package var requestTime = TimeAmount.seconds(20)

    package init() {}
}
