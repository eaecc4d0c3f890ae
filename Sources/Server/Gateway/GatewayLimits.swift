package import DecreeRESP
package import DecreeSharding
package import NIOCore

/// The gateway's limits. Each comment says what happens when the limit is reached.
package struct GatewayLimits: Hashable, Sendable {
    /// Further clients get `-ERR max number of clients reached` and are closed.
    package var clientsMax = 10_000
    package var request = RequestScanner.Limits()
    /// The size of one command as it goes to a leader and into the log, in bytes. A larger one is refused. `fit` raises it for long values.
    package var commandBytesMax = 8 << 20
    /// The most that `commandBytesMax` can be, and the limit of `RESTORE`. It is less than a message between nodes may hold.
    package var largestCommandBytes: Int = (64 << 20) + (512 << 10)
    /// The members that a geospatial search looks at on the table's thread, about a millisecond of work. A wider one runs as a procedure.
    package var searchedMembersMax: Int = 512
    /// From this size on, the `GatewayWorker` parses a request.
    package var longRequestBytes: Int = 512 << 10
    /// From this many items on, it encodes a reply.
    package var longReplyItems: Int = 8192
    /// Input that may wait behind a waiting command, in bytes. Beyond this, the gateway stops reading from the client.
    package var waitingInputBytesMax = 64 << 10
    /// The unfinished requests of all clients together, in bytes. Small ones are not counted. The client that exceeds the limit gets
    /// `-BUSY` and is closed.
    package var unfinishedBytesMax = 1 << 30
    /// Unanswered commands of one client. At this number, no further request is taken.
    package var outstandingMax = 1024
    /// The work that the clients of a node have under way at one shard (`Admission`). At this limit pipelines wait, so that a leader
    /// can apply it well within `request-timeout`.
    package var workMax: Int = 4096
    /// Replies that a client's channel may hold, in bytes, before it is given more. A longer reply is sent in pieces.
    package var heldOutputBytes = 1 << 20
    /// Replies that the clients have not taken yet, of all clients together, in bytes. From a third of this limit on, the requests of the
    /// clients that hold the most have to wait; from two thirds on, those of nearly all clients. A query is answered `-BUSY` if its reply
    /// turns out larger than the room that is left. If the reply to a mutation has no room, the client is closed.
    ///
    /// Many libraries write a whole pipeline before they read its first reply. Together with the requests behind the replies, this makes
    /// 256 MiB. That is room for several pipelines with 10,000 replies of 2 KB, and little compared with what a node needs for its tables.
    package var outputBytesMax = 192 << 20
    /// Messages and replies that may wait for one subscriber, in bytes. At this limit it is told that it has missed some, and is closed.
    package var subscriberBytesMax = 32 << 20
    /// Keys that clients with `CLIENT TRACKING` have read. Beyond this, some are reported as changed.
    package var trackedKeysMax = 1_000_000
    /// Channels and patterns that one client may have subscribed to. Further ones are refused.
    package var subscriptionsMax = 100_000
    /// Requests that wait behind replies not taken, of all clients together, in bytes. From half of this limit on, the gateway does not
    /// read from the clients that hold the most.
    package var waitingRequestBytesMax = 64 << 20
    /// A client that takes none of its replies for this long is closed, unless it is being read from and sends something meanwhile.
    package var stalledOutputTime = TimeAmount.seconds(60)
    /// If all commands of one read were refused at once with `-BUSY`, the gateway does not read from that client for at most this long. It
    /// then takes or refuses together what the client sends meanwhile, so that refusals take less time from other commands.
    package var refusedTime = TimeAmount.milliseconds(50)
    /// More keys than this make `KEYS` fail with an error that names `SCAN`.
    package var keysReplyMax = 1_000_000
    /// More bytes than this make `KEYS` fail with an error that names `SCAN`.
    package var keysReplyBytesMax = 32 << 20
    /// How long a stop waits for outstanding replies to go out.
    package var stopTime = TimeAmount.seconds(5)

    package init() {}

    /// Makes room for two values (`SET … IFEQ`) in a command, as far as a message can carry them.
    package mutating func fit(_ settings: ClusterSettings) {
        commandBytesMax = max(commandBytesMax, min(2 * (settings.valueBytesMax + settings.keyBytesMax) + 1024, largestCommandBytes))
        request.requestBytesMax = max(request.requestBytesMax, 2 * (settings.valueBytesMax + settings.keyBytesMax))
    }

    /// A subscriber has to be able to hold a message, and what waits before it.
    var publishedBytesMax: Int { min(commandBytesMax, max(subscriberBytesMax / 4 * 3, 8 << 20)) }
}
