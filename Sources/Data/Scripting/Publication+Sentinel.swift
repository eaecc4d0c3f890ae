package import DecreeRESP
package import DecreeShardState

extension Publication {
    /// The events by which a Sentinel tells its clients which servers to use or to avoid.
    private static let sentinelChannels = Set<[UInt8]>(
        """
        +switch-master +redirect-to-master +reset-master +elected-leader +failover-end +failover-end-for-timeout +promoted-slave
        +convert-to-slave +fix-slave-config +slave +slave-reconf-done +replica-reconf-done +sentinel +sdown -sdown +odown -odown
        """.split(whereSeparator: \.isWhitespace).map { Array($0.utf8) })

    /// Whether this message is on a Sentinel event channel. Only the node itself may publish there, since client libraries switch to any
    /// address that the message names.
    package var isSentinelEvent: Bool {
        !isSharded && (channel.first == UInt8(ascii: "+") || channel.first == UInt8(ascii: "-")) && Self.sentinelChannels.contains(channel)
    }

    /// Parses the `PUBLISH` or `SPUBLISH` of a client or a script.
    package init(request arguments: Arguments, isSharded: Bool) throws(RequestError) {
        self.init(channel: arguments.copy(1), payload: arguments.copy(2), isSharded: isSharded)
        guard isSentinelEvent else { return }
        throw RequestError("ERR the channel '\(arguments.text(1))' is reserved for Sentinel events: publish on another one")
    }
}
