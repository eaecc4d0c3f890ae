package import DecreeRESP
package import DecreeSharding
package import NIOCore

/// The gateway's limits. Each comment says what happens when the limit is reached.
package struct GatewayLimits: Hashable, Sendable {
    /// Further clients get `-ERR max number of clients reached` and are closed.
    package var clientsMax = 10_000
    package var request = RequestScanner.Limits()
    /// The size of one command as it goes to a leader and into the log, in bytes. A larger one is refused. `raiseToFit` raises
    /// this limit for long values.
    package var commandBytesMax = 8 << 20
    /// The upper bound of `commandBytesMax`, and the size limit of `RESTORE`. It is below the size limit of a message between nodes.
    package var largestCommandBytes: Int = (64 << 20) + (512 << 10)
    /// How many members a geospatial search may examine on the table's thread, which is about a millisecond of work. A wider search runs as
    /// a procedure.
    package var searchedMembersMax: Int = 512
    /// A request of at least this size is parsed by the `GatewayWorker`, and not on the event loop.
    package var longRequestBytes: Int = 512 << 10
    /// A reply with at least this many items is encoded by the `GatewayWorker`, and not on the event loop.
    package var longReplyItems: Int = 8192
    /// How many bytes of input a connection may buffer while one of its commands waits. Beyond this, the gateway stops reading from the
    /// client.
    package var waitingInputBytesMax = 64 << 10
    /// The total size of all clients' partly received requests, in bytes. Small ones are not counted. The client that exceeds the limit
    /// gets `-BUSY` and is closed.
    package var incompleteRequestBytesMax = 1 << 30
    /// Unanswered commands of one client. At this number, no further request is taken.
    package var outstandingMax = 1024
    /// How much work a node's clients may have in flight at one shard, in the units of `Admission` (a short `SET` is 1). At this limit
    /// pipelines wait, so that a leader can apply all of it well within `request-timeout`.
    package var workInFlightMax: Int = 4096
    /// How many bytes of replies a client's channel may buffer before the gateway stops writing to it. A longer reply is sent in chunks.
    package var channelBufferBytes = 1 << 20
    /// The total size of the replies that clients have not read yet, in bytes. From a third of this limit on, the requests of the clients
    /// with the largest backlog have to wait; from two thirds on, those of nearly all clients. A query is answered `-BUSY` if its reply
    /// exceeds the remaining capacity. If the reply to a mutation does not fit, the client is closed.
    ///
    /// The limit is large because many libraries write a whole pipeline before they read its first reply. Together with
    /// `waitingRequestBytesMax` it makes 256 MiB. That is enough for several pipelines with 10,000 replies of 2 KB, and little compared
    /// with what a node needs for its tables.
    package var outputBytesMax = 192 << 20
    /// Messages and replies that may wait for one subscriber, in bytes. At this limit it is told that it has missed some, and is closed.
    package var subscriberBytesMax = 32 << 20
    /// How many keys the node tracks for `CLIENT TRACKING`. Beyond this, it evicts some, and invalidates them in the clients' caches.
    package var trackedKeysMax = 1_000_000
    /// Channels and patterns that one client may have subscribed to. Further ones are refused.
    package var subscriptionsMax = 100_000
    /// The total size of the requests that are buffered while their clients have not read earlier replies, in bytes. From half of this
    /// limit on, the gateway stops reading from the clients with the most buffered input.
    package var waitingRequestBytesMax = 64 << 20
    /// A client that reads none of its replies for this long is closed, unless it sends something meanwhile and the gateway still reads
    /// from it.
    package var stalledOutputTimeout = TimeAmount.seconds(60)
    /// If all commands from one socket read were refused immediately with `-BUSY`, the gateway does not read from that client for at most
    /// this long. It then handles in one batch what the client has sent meanwhile, so that refusals take less time from other commands.
    package var throttleTimeAfterRefusal = TimeAmount.milliseconds(50)
    /// More keys than this make `KEYS` fail with an error that names `SCAN`.
    package var keysReplyMax = 1_000_000
    /// More bytes than this make `KEYS` fail with an error that names `SCAN`.
    package var keysReplyBytesMax = 32 << 20
    /// How long a stop waits for outstanding replies to go out.
    package var stopTimeout = TimeAmount.seconds(5)

    package init() {}

    /// Raises the size limits so that a command can hold two values of the largest size (`SET … IFEQ`), as far as a message between nodes
    /// can carry them.
    package mutating func raiseToFit(_ settings: ClusterSettings) {
        commandBytesMax = max(commandBytesMax, min(2 * (settings.valueBytesMax + settings.keyBytesMax) + 1024, largestCommandBytes))
        request.requestBytesMax = max(request.requestBytesMax, 2 * (settings.valueBytesMax + settings.keyBytesMax))
    }

    /// The size limit of a published message. It leaves part of `subscriberBytesMax` free, since a subscriber's buffer has to hold the
    /// message and whatever waits before it.
    var publishedBytesMax: Int { min(commandBytesMax, max(subscriberBytesMax / 4 * 3, 8 << 20)) }
}
