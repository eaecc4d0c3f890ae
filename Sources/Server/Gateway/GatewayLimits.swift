package import DecreeRESP
package import DecreeSharding
package import NIOCore

/// The gateway's limits. Each comment says what happens when the limit is reached.
package struct GatewayLimits: Hashable, Sendable {
    /// The most clients that can be connected to a node. Further ones get `-ERR max number of clients reached` and are closed.
    package var clientsMax = 10_000
    /// How many connections beyond `clientsMax` are kept for the operator's tools. They may only log in and send `DECREE` commands.
    package var reservedConnectionsMax = 32
    /// A reserved connection that sends no `DECREE` command within this time is closed like any client over the limit.
    package var reservedConnectionTimeout = TimeAmount.seconds(2)
    package var requestParsingLimits = RequestScanner.Limits()
    /// The largest size of one command as it is sent to a leader and stored in the log, in bytes. A larger one is refused.
    /// `raiseToFitLargestValues` raises this limit if the cluster allows large values.
    package var commandBytesMax = 8 << 20
    /// The highest value to which `commandBytesMax` can be raised, and the size limit of `RESTORE`. It is chosen so that such a command
    /// still fits in one message between nodes.
    package var commandBytesHardMax: Int = (64 << 20) + (512 << 10)
    /// The most members that a geospatial search may examine on the shard's storage thread. The default takes about a millisecond. The
    /// leader runs a larger search like a script, so that it does not block the storage thread.
    package var geoSearchExaminedMembersMax: Int = 512
    /// A request of at least this size is parsed by the `GatewayWorker`, and not on the event loop.
    package var requestBytesMinForOffload: Int = 512 << 10
    /// A reply with at least this many items is encoded by the `GatewayWorker`, and not on the event loop.
    package var replyItemsMinForOffload: Int = 8192
    /// How many bytes of input a connection may buffer while one of its commands waits. Beyond this, the gateway stops reading from the
    /// client.
    package var pausedClientInputBytesMax = 64 << 10
    /// The total size of all clients' partly received requests, in bytes. Small ones are not counted. The client that exceeds the limit
    /// gets `-BUSY` and is closed.
    package var incompleteRequestBytesMax = 1 << 30
    /// The most unanswered commands that one client may have. At this number, its next request waits.
    package var inFlightCommandsPerClientMax = 1024
    /// Limits the estimated cost of the commands that a node's clients have in flight at one shard, where a short `SET` costs 1. At this
    /// limit pipelines wait, so that the leader can apply everything in flight well within `request-timeout`.
    package var workUnitsPerShardMax: Int = 4096
    /// How many bytes of replies a client's channel may buffer before the gateway stops writing to it. A longer reply is sent in chunks.
    package var channelWriteBufferBytes = 1 << 20
    /// Limits the total size of the replies that all clients have not read yet, in bytes. Above a third of it, the clients with the largest
    /// backlog can start no more requests. Above two thirds, nearly no client can. If the reply to a read does not fit, the client gets
    /// `-BUSY`. If the reply to a write does not fit, the client is disconnected.
    ///
    /// The limit is large because many client libraries write a whole pipeline before they read its first reply. Together with
    /// `totalBufferedRequestBytesMax` it makes 256 MiB. That is enough for several pipelines with 10,000 replies of 2 KB, and little
    /// compared with the memory that a node needs for its data.
    package var totalUnsentReplyBytesMax = 192 << 20
    /// How many bytes of messages and replies may be buffered for one subscriber. At this limit it is told that it has missed messages, and
    /// is closed.
    package var subscriberBacklogBytesMax = 32 << 20
    /// How many keys the node tracks for `CLIENT TRACKING`. Beyond this, it evicts some, and invalidates them in the clients' caches.
    package var trackedKeysMax = 1_000_000
    /// The most channels and patterns to which one client can be subscribed. Further subscriptions are refused.
    package var subscriptionsPerClientMax = 100_000
    /// Limits the total size of the requests that wait in buffers because their clients have not read earlier replies, in bytes. Above half
    /// of it, the gateway stops reading from the clients with the most buffered input.
    package var totalBufferedRequestBytesMax = 64 << 20
    /// How long a client may go without reading any of its replies before it is disconnected. A client stays connected while it keeps
    /// sending requests and the gateway keeps reading them.
    package var stalledClientTimeout = TimeAmount.seconds(60)
    /// The longest pause in reading from a client after a whole batch of its commands was answered `-BUSY`. The requests that it sends
    /// during the pause are then refused in one batch, which takes less time away from other clients.
    package var busyReplyBackoff = TimeAmount.milliseconds(50)
    /// The most keys that `KEYS` returns. With more, it fails with an error that recommends `SCAN`.
    package var keysCommandResultsMax = 1_000_000
    /// The largest size of a reply to `KEYS`, in bytes. Above it, `KEYS` fails with an error that recommends `SCAN`.
    package var keysCommandReplyBytesMax = 32 << 20
    /// How long a shutdown waits for outstanding replies to be sent, before it closes the connections. It also bounds a
    /// `LingeringClose`.
    package var shutdownTimeout = TimeAmount.seconds(5)

    package init() {}

    /// Raises the size limits so that one command can hold two values of the largest allowed size, as `SET … IFEQ` needs. `commandBytesMax`
    /// stays small enough for a message between nodes.
    package mutating func raiseToFitLargestValues(_ settings: ClusterSettings) {
        commandBytesMax = max(commandBytesMax, min(2 * (settings.valueBytesMax + settings.keyBytesMax) + 1024, commandBytesHardMax))
        requestParsingLimits.requestBytesMax = max(
            requestParsingLimits.requestBytesMax, 2 * (settings.valueBytesMax + settings.keyBytesMax))
    }

    /// The size limit of a published message. It is below `subscriberBacklogBytesMax`, because a subscriber's buffer has to hold the
    /// message in addition to what is already waiting there.
    var publishedMessageBytesMax: Int { min(commandBytesMax, max(subscriberBacklogBytesMax / 4 * 3, 8 << 20)) }
}
