import Glibc
package import NIOCore

/// Pauses a listening channel when `accept` fails, for example because descriptors or memory have run out. Without the pause, the kernel
/// would keep reporting the pending connection, and the event loop would spin.
package final class AcceptPause: ChannelInboundHandler {
    package typealias InboundIn = any Channel

    package static let pauseDuration = TimeAmount.milliseconds(200)
    private static let logInterval = TimeAmount.seconds(10)

    private let log: (String) -> Void
    private var isPaused = false
    private var lastLoggedAt: NIODeadline?

    /// While `accept` keeps failing, `log` gets at most one line per `logInterval`.
    package init(log: @escaping (String) -> Void) { self.log = log }

    package func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard let error = error as? IOError else { return context.fireErrorCaught(error) }
        let now = context.eventLoop.now
        if lastLoggedAt.map({ now - $0 >= Self.logInterval }) ?? true {
            lastLoggedAt = now
            log("a connection can't be accepted: \(String(cString: strerror(error.errnoCode))); it is tried again")
        }
        guard !isPaused else { return }
        isPaused = true
        // Setting the option fails only on a closed channel, which needs no pause.
        try? context.channel.syncOptions?.setOption(.autoRead, value: false)
        context.eventLoop.assumeIsolated().scheduleTask(in: Self.pauseDuration) { [self] in
            isPaused = false
            try? context.channel.syncOptions?.setOption(.autoRead, value: true)
        }
    }
}
