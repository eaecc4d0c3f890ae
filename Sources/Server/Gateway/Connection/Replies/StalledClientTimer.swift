import NIOCore

/// A timer that detects a client which has stopped reading its replies.
final class StalledClientTimer {
    private var timer: Scheduled<Void>?
    /// Whether the client has sent any input since the timer started.
    var hasClientSentInput: Bool = false

    /// Starts the timer, unless it is running already. When it fires, `check` is told whether the client has read any output meanwhile.
    func start(
        _ context: ChannelHandlerContext, _ output: ClientOutputBuffer, for time: TimeAmount, check: @escaping (_ isTaking: Bool) -> Void
    ) {
        guard timer == nil else { return }
        hasClientSentInput = false
        let takenBytes = output.measureBytesWrittenToSocket(context)
        timer = context.eventLoop.assumeIsolated().scheduleTask(in: time) { [self] in
            timer = nil
            check(output.measureBytesWrittenToSocket(context) > takenBytes)
        }
    }

    func cancel() { timer.take()?.cancel() }
}
