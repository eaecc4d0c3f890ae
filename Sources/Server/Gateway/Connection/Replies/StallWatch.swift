import NIOCore

/// Times a client that may have stopped taking its replies.
final class StallWatch {
    private var timer: Scheduled<Void>?
    /// The client has sent something since the watch began.
    var hasSent: Bool = false

    /// Does nothing while it runs. `check` learns whether the client has taken anything meanwhile.
    func start(_ context: ChannelHandlerContext, _ output: ReplyOutput, for time: TimeAmount, check: @escaping (_ isTaking: Bool) -> Void) {
        guard timer == nil else { return }
        hasSent = false
        let takenBytes: Int = output.takenBytes(context)
        timer = context.eventLoop.assumeIsolated().scheduleTask(in: time) { [self] in
            timer = nil
            check(output.takenBytes(context) > takenBytes)
        }
    }

    func cancel() { timer.take()?.cancel() }
}
