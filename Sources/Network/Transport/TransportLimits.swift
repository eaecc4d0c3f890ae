package import NIOCore

/// The limits of a node's transport. Each property says what happens when its limit is reached.
package struct TransportLimits: Sendable {
    /// The most bytes in one UDP payload. It is below the MTU of all common network paths. A larger message goes by TCP.
    package var datagramByteCountMax = 1400
    /// The most bytes in one frame on a stream. A longer one ends the connection.
    package var frameByteCountMax = 66 << 20
    /// The most bytes in one message. It fits a value of the maximum length. A longer message is dropped and counted.
    package var messageByteCountMax = 65 << 20
    /// A frame on a stream is ended once it has this many bytes, so that its receiver can start processing it.
    package var frameByteCountTarget = 256 << 10
    /// The most bytes queued for one peer's stream; further messages are dropped and counted. It holds two messages of the maximum length,
    /// with space left for heartbeats.
    package var queueByteCountMax = 144 << 20
    /// While this many bytes are queued for a peer's stream, broadcasts other than Pub/Sub packets are dropped and counted.
    package var broadcastQueueByteCountMax = 16 << 20
    /// The most inbound connections. A further one is closed immediately.
    package var inboundConnectionsMax = 256
    /// A new connection is closed if it sends no valid frame within this time.
    package var firstFrameTimeout = TimeAmount.seconds(10)
    /// A connection that has sent a valid frame is closed if it sends no other for this long.
    package var inboundSilenceMax = TimeAmount.seconds(30)

    package var probeInterval = TimeAmount.milliseconds(500)
    /// How long after the last echo datagrams still count as getting through. A stream that is inactive for longer counts as down.
    package var reachabilityTimeout = TimeAmount.seconds(2)
    /// A stream is closed and dialled again if its peer neither echoes nor accepts bytes for this long.
    package var streamSilenceMax = TimeAmount.seconds(5)
    package var connectTimeout = TimeAmount.seconds(2)
    /// The time limit for a DNS lookup. After it, the peer's last known addresses are used.
    package var lookUpTimeout = TimeAmount.milliseconds(250)
    package var backoffMin = TimeAmount.milliseconds(50)
    package var backoffMax = TimeAmount.seconds(2)

    package init() {}
}
