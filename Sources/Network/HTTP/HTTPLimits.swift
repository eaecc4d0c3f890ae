package import NIOCore

/// The limits of the HTTP port, for each client and in total.
package struct HTTPLimits: Hashable, Sendable {
    /// The most open connections. Further ones get a one-line error, and are closed.
    package var connectionsMax = 64
    /// The largest request in bytes, including its header. A longer one ends the connection.
    package var requestBytesMax = 16 << 10
    /// A connection is closed if it sends no request for this long. Prometheus scrapes at least once a minute.
    package var idleTimeout = TimeAmount.seconds(120)
    /// The time limit from a request's first byte until the client has received the answer.
    package var requestTimeout = TimeAmount.seconds(20)

    package init() {}
}
