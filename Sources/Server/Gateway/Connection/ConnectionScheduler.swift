import NIOCore

/// Decides when each connection of an event loop next gets its turn to start requests and send replies.
final class ConnectionScheduler {
    private let eventLoop: any EventLoop
    private let latencyRecorder: CommandLatencyRecorder
    private let throttleDuration: TimeAmount
    private var readyConnections: [ClientHandler] = []
    /// The connections that are being processed. This array is swapped with `readyConnections`, so that neither has to be allocated again.
    private var connectionsBeingProcessed: [ClientHandler] = []
    private var lastConnectionReadFrom: ObjectIdentifier?
    private var yieldedConnections: [ClientHandler] = []
    private var throttledConnections: [ClientHandler] = []
    /// The connections that `CLIENT PAUSE` holds up, by their clients' ids. `position` is the order in which they were paused, and will
    /// resume.
    private var pausedConnections: [UInt64: (position: Int, handler: ClientHandler)] = [:]
    private var lastPausePosition: Int = 0
    private var connectionsAwaitingMemory: [UInt64: ClientHandler] = [:]

    init(eventLoop: any EventLoop, latencyRecorder: CommandLatencyRecorder, throttleDuration: TimeAmount) {
        self.eventLoop = eventLoop
        self.latencyRecorder = latencyRecorder
        self.throttleDuration = throttleDuration
    }

    var hasReadyConnections: Bool { !readyConnections.isEmpty }

    /// Records that this connection's socket was just read. Returns true if the event loop's previous read was from the same socket. The
    /// connection is then probably the only active one, and gains nothing from delaying its replies to batch them.
    func recordReadAndCheckIfConsecutive(by handler: ClientHandler) -> Bool {
        exchange(&lastConnectionReadFrom, with: ObjectIdentifier(handler)) == ObjectIdentifier(handler)
    }

    /// Queues the connection to be processed in the event loop's next task, so that all replies that become ready until then are sent in
    /// one flush.
    func schedule(_ handler: ClientHandler) {
        readyConnections.append(handler)
        guard readyConnections.count == 1 else { return }
        eventLoop.assumeIsolated().execute { [self] in
            latencyRecorder.discardCachedClockReading()
            swap(&readyConnections, &connectionsBeingProcessed)
            for handler in connectionsBeingProcessed { handler.processRequestsAndReplies() }
            connectionsBeingProcessed.removeAll(keepingCapacity: true)
        }
    }

    /// Processes the connection after the event loop has read from other clients. This uses a timer and not a task, because the loop reads
    /// from sockets only when no task is ready.
    func yieldToOthers(_ handler: ClientHandler) {
        yieldedConnections.append(handler)
        guard yieldedConnections.count == 1 else { return }
        eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(1)) { [self] in
            for handler in exchange(&yieldedConnections, with: []) { handler.processRequestsAndReplies() }
        }
    }

    /// Resumes a connection after `throttleDuration`, because its commands were answered `-BUSY`. Connections that are throttled meanwhile
    /// share the same timer, and resume with it.
    func throttle(_ handler: ClientHandler) {
        throttledConnections.append(handler)
        guard throttledConnections.count == 1 else { return }
        eventLoop.assumeIsolated().scheduleTask(in: throttleDuration) { [self] in
            for handler in exchange(&throttledConnections, with: []) { handler.endThrottling() }
        }
    }

    func pause(_ handler: ClientHandler) {
        guard let client = handler.client, pausedConnections[client.id] == nil else { return }
        lastPausePosition += 1
        pausedConnections[client.id] = (position: lastPausePosition, handler: handler)
    }

    /// Schedules all paused connections, in the order in which they were paused. A connection that still has to wait will pause itself
    /// again.
    func resumePausedConnections() {
        let resumed = exchange(&pausedConnections, with: [:]).values.sorted { $0.position < $1.position }
        for entry in resumed { entry.handler.scheduleProcessing() }
    }

    func waitForMemory(_ handler: ClientHandler) { if let client = handler.client { connectionsAwaitingMemory[client.id] = handler } }

    func wakeConnectionsAwaitingMemory() {
        for handler in exchange(&connectionsAwaitingMemory, with: [:]).values { handler.scheduleProcessing() }
    }

    func removeClient(_ client: UInt64) {
        connectionsAwaitingMemory[client] = nil
        pausedConnections[client] = nil
    }
}
