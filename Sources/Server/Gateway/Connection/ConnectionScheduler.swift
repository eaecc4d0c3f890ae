import NIOCore

/// Decides when each connection of an event loop is processed next.
final class ConnectionScheduler {
    private let eventLoop: any EventLoop
    private let clock: CommandClock
    private let throttleTime: TimeAmount
    private var readyConnections: [ClientHandler] = []
    /// The connections that are being processed. This array is swapped with `readyConnections`, so that neither has to be allocated again.
    private var batch: [ClientHandler] = []
    private var lastReader: ObjectIdentifier?
    private var yieldedConnections: [ClientHandler] = []
    private var throttledConnections: [ClientHandler] = []
    /// The connections that `CLIENT PAUSE` holds up, by their clients' ids. They resume in the order of their positions.
    private var pausedConnections: [UInt64: (position: Int, handler: ClientHandler)] = [:]
    private var lastPausePosition: Int = 0
    private var waitingForMemory: [UInt64: ClientHandler] = [:]

    init(eventLoop: any EventLoop, clock: CommandClock, throttleTime: TimeAmount) {
        self.eventLoop = eventLoop
        self.clock = clock
        self.throttleTime = throttleTime
    }

    var isBatchScheduled: Bool { !readyConnections.isEmpty }

    /// Records that this connection's socket was just read. Returns true if the loop's previous read was of the same connection, in which
    /// case there are probably no other replies to batch with its own.
    func recordRead(by handler: ClientHandler) -> Bool {
        exchange(&lastReader, with: ObjectIdentifier(handler)) == ObjectIdentifier(handler)
    }

    /// Processes the connection after the event loop's current work, so that the replies of one iteration leave in one flush.
    func schedule(_ handler: ClientHandler) {
        readyConnections.append(handler)
        guard readyConnections.count == 1 else { return }
        eventLoop.assumeIsolated().execute { [self] in
            clock.discardCachedTime()
            swap(&readyConnections, &batch)
            for handler in batch { handler.process() }
            batch.removeAll(keepingCapacity: true)
        }
    }

    /// Processes the connection after the event loop has read from other clients. This uses a timer and not a task, because the loop reads
    /// from sockets only when no task is ready.
    func yieldToOthers(_ handler: ClientHandler) {
        yieldedConnections.append(handler)
        guard yieldedConnections.count == 1 else { return }
        eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(1)) { [self] in
            for handler in exchange(&yieldedConnections, with: []) { handler.process() }
        }
    }

    /// Delays a connection whose commands were refused. Connections that are refused soon after each other continue together.
    func throttle(_ handler: ClientHandler) {
        throttledConnections.append(handler)
        guard throttledConnections.count == 1 else { return }
        eventLoop.assumeIsolated().scheduleTask(in: throttleTime) { [self] in
            for handler in exchange(&throttledConnections, with: []) { handler.endThrottling() }
        }
    }

    func pause(_ handler: ClientHandler) {
        guard let client = handler.client, pausedConnections[client.id] == nil else { return }
        lastPausePosition += 1
        pausedConnections[client.id] = (position: lastPausePosition, handler: handler)
    }

    /// Schedules all paused connections, in the order in which they were paused. One that a pause still applies to calls `pause` again.
    func resumePaused() {
        let resumed = exchange(&pausedConnections, with: [:]).values.sorted { $0.position < $1.position }
        for entry in resumed { entry.handler.scheduleProcessing() }
    }

    func waitForMemory(_ handler: ClientHandler) { if let client = handler.client { waitingForMemory[client.id] = handler } }

    func memoryFreed() { for handler in exchange(&waitingForMemory, with: [:]).values { handler.scheduleProcessing() } }

    func remove(_ client: UInt64) {
        waitingForMemory[client] = nil
        pausedConnections[client] = nil
    }
}
