import DecreeRESP
import DecreeRESPWriter
import DequeModule
import Glibc

/// All clients of one load, on one thread with one poller.
package final class LoadLoop {
    let settings: LoadSettings
    let dialect: Dialect
    let replicaWait: ReplicaWait?
    let replicaWaitRequest: [UInt8]
    private let addresses: [SocketAddress]
    let control: LoadControl
    private let progress: (LoadResult.Point) -> Void
    private var poller: Poller
    var connections: [LoadConnection] = []
    var operationSource: OperationSource
    var recorder: Recorder
    /// When the operations of an open loop are due. Nil in a closed loop.
    var schedule: Schedule?
    /// In an open loop, the connections that are free to send another operation. The one that has been idle longest comes first.
    private var idleConnections: Deque<LoadConnection> = []
    /// Connections that pause after an error, and the end of each pause.
    private var pausedConnections: Deque<(connection: LoadConnection, until: UInt64)> = []
    private var connectionsToFlush: [LoadConnection] = []
    private(set) var isIssuing = true
    var failure: BenchFailure?
    private var nextTimeoutCheck: UInt64 = 0
    private var cpuAtStart: UInt64?
    private var cpuNanosecondsUsed: UInt64 = 0

    /// How often to look for overdue operations. It is also the longest wait for events.
    private static let timeoutCheckInterval = Clock.second / 100

    package init(
        _ settings: LoadSettings, control: LoadControl = LoadControl(), progress: @escaping (LoadResult.Point) -> Void = { _ in }
    ) throws(BenchFailure) {
        self.settings = try settings.validated()
        self.control = control
        self.progress = progress
        dialect = settings.dialect
        replicaWait = settings.wireProtocol == .redis ? ReplicaWait(replicas: settings.waitFor, waitsForSync: settings.waitsForSync) : nil
        replicaWaitRequest = [replicaWait?.prelude, replicaWait?.words].compactMap { $0 }.flatMap { Reply.request($0) }
        addresses = try settings.endpoints.map { endpoint throws(BenchFailure) in try endpoint.resolved() }
        poller = try Poller()
        operationSource = OperationSource(settings)
        let now = Clock.now()
        recorder = Recorder(now: now, warmUp: settings.warmUp, seconds: settings.seconds, interval: settings.interval)
        schedule = settings.rate.map { Schedule(start: now, rate: $0) }
        connections = (0..<settings.clients).map { index in
            LoadConnection(index: index, endpoint: index % settings.endpoints.count, pipeline: settings.pipeline)
        }
    }

    package func run() throws(BenchFailure) -> LoadOutcome {
        defer { for connection in connections { connection.close() } }
        for connection in connections { open(connection, Clock.now()) }
        while failure == nil, runIteration(Clock.now()) {}
        if let failure { throw failure }
        let now = Clock.now()
        for connection in connections { failPendingOperations(connection, "TIMEOUT", now) }
        let unsent = schedule.map { $0.unsentCount(until: recorder.end) } ?? 0
        let result = recorder.result(unsent: unsent, cpu: cpuNanosecondsUsed, now: min(now, recorder.end))
        return LoadOutcome(
            settings: settings, result: result, startedAt: recorder.start, firstSuccess: recorder.firstSuccess,
            completed: recorder.successCount,
            checkedKeys: operationSource.checkedKeys)
    }

    /// Runs one iteration of the event loop. Returns false when the load is finished.
    private func runIteration(_ now: UInt64) -> Bool {
        handleTimers(now)
        let ready = poller.wait(nanoseconds: waitNanoseconds(now))
        for event in 0..<ready {
            let (index, canWrite) = poller.readyEvent(event)
            let connection = connections[index]
            if canWrite { handleWritable(connection) }
            if connection.state == .open { handleReadable(connection) }
        }
        resumePausedConnections(Clock.now())
        issueDueOperations(Clock.now())
        return isIssuing || settings.waitsForPendingAtEnd && connections.contains { !$0.pending.isEmpty }
    }

    private func waitNanoseconds(_ now: UInt64) -> UInt64 {
        guard isIssuing, let schedule, !idleConnections.isEmpty else { return Self.timeoutCheckInterval }
        let next = schedule.next
        return next > now ? min(next - now, Self.timeoutCheckInterval) : 0
    }

    private func handleTimers(_ now: UInt64) {
        control.record(completed: recorder.successCount)
        if cpuAtStart == nil, now >= recorder.start { cpuAtStart = Clock.threadCPU() }
        if isIssuing, now >= recorder.end || control.isStopping || operationSource.isExhausted { finishIssuing(now) }
        guard now >= nextTimeoutCheck else { return }
        nextTimeoutCheck = now + Self.timeoutCheckInterval
        if let point = recorder.closeElapsedIntervals(now) { progress(point) }
        let bound = Clock.nanoseconds(settings.timeout)
        for connection in connections where !connection.pending.isEmpty && now > connection.pending[0].sentAt + bound {
            dropConnection(connection, "TIMEOUT", now)
        }
        guard let primary = settings.primary?.index else { return }
        for connection in connections where connection.state != .closed && connection.endpoint != primary {
            dropConnection(connection, "FAILOVER", now)
        }
    }

    private func finishIssuing(_ now: UInt64) {
        // Preloading retries failed writes, so it is not over while any write is still pending.
        guard !(operationSource.isExhausted && !control.isStopping && connections.contains { !$0.pending.isEmpty }) else { return }
        isIssuing = false
        recorder.endEarly(now)
        cpuNanosecondsUsed = cpuAtStart.map { Clock.threadCPU() - $0 } ?? 0
    }

    // Connections

    private func open(_ connection: LoadConnection, _ now: UInt64) {
        connection.endpoint = settings.primary?.index ?? connection.endpoint
        let address = addresses[connection.endpoint]
        let kind = Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
        connection.socket = socket(address.family, kind, 0)
        guard connection.socket >= 0 else {
            failure = BenchFailure("can't make a socket: \(Socket.lastError)")
            return
        }
        Socket.setNoDelay(connection.socket)
        let code = address.with { connect(connection.socket, $0, $1) }
        guard code == 0 || errno == EINPROGRESS else { return dropConnection(connection, "CONNECTION", now) }
        connection.state = .connecting
        connection.awaitsWritable = true
        poller.add(connection.socket, as: connection.index, forWriting: true)
    }

    private func handleWritable(_ connection: LoadConnection) {
        if connection.state == .connecting {
            var code: Int32 = 0
            var size = socklen_t(MemoryLayout<Int32>.size)
            getsockopt(connection.socket, SOL_SOCKET, SO_ERROR, &code, &size)
            guard code == 0 else { return dropConnection(connection, "CONNECTION", Clock.now()) }
            connection.state = .open
            let greeting = dialect.greeting
            connection.output.append(greeting.bytes)
            connection.greetingRepliesLeft = greeting.replyCount
            fillPipeline(connection, Clock.now())
        }
        flush(connection)
    }

    private func handleReadable(_ connection: LoadConnection) {
        while true {
            let progress = connection.receive()
            let now = Clock.now()
            if progress == .broken { return dropConnection(connection, "CONNECTION", now) }
            do {
                try handleReplies(connection, now)
            } catch {
                failure = error.failure(at: settings.endpoints[connection.endpoint])
                return
            }
            if progress == .complete { break }
        }
        flush(connection)
    }

    private func handleReplies(_ connection: LoadConnection, _ now: UInt64) throws(MalformedReply) {
        var taken = 0
        while let (reply, end) = try dialect.reply(in: UnsafeBufferPointer(rebasing: connection.input.bytes[taken...])) {
            taken += end
            if connection.greetingRepliesLeft > 0 {
                connection.greetingRepliesLeft -= 1
                if case .failure(let error) = reply {
                    failure = BenchFailure("\(settings.isReadOnly ? "READONLY" : "AUTH") is refused: \(error.code)")
                }
            } else if connection.pending.isEmpty {
                throw MalformedReply(connection.input.bytes)
            } else {
                handleReply(reply, connection, now)
            }
        }
        connection.input.removeFirst(taken)
    }

    func flush(_ connection: LoadConnection) {
        guard connection.state == .open else { return }
        let progress = connection.send()
        if progress == .broken { return dropConnection(connection, "CONNECTION", Clock.now()) }
        let awaits = progress == .partial
        if awaits != connection.awaitsWritable {
            connection.awaitsWritable = awaits
            poller.change(connection.socket, as: connection.index, forWriting: awaits)
        }
    }

    /// Closes the connection. After a pause its client continues with the next endpoint.
    private func dropConnection(_ connection: LoadConnection, _ code: String, _ now: UInt64) {
        connection.close()
        failPendingOperations(connection, code, now)
        connection.endpoint = (connection.endpoint + 1) % addresses.count
        pause(connection, now)
    }

    /// Fails all pending operations, since they will get no replies.
    private func failPendingOperations(_ connection: LoadConnection, _ code: String, _ now: UInt64) {
        connection.answeredCount = 0
        while !connection.pending.isEmpty {
            var pending = connection.pending.removeFirst()
            pending.failure = Response.Failure(code: code, isIndefinite: true)
            finish(pending, connection, now)
        }
    }

    func pause(_ connection: LoadConnection, _ now: UInt64) {
        guard !connection.isPaused else { return }
        connection.isPaused = true
        pausedConnections.append((connection, now + Clock.nanoseconds(settings.pause)))
    }

    private func resumePausedConnections(_ now: UInt64) {
        while let first = pausedConnections.first, first.until <= now {
            pausedConnections.removeFirst()
            first.connection.isPaused = false
            if first.connection.state == .closed {
                if isIssuing { open(first.connection, now) }
            } else {
                fillPipeline(first.connection, now)
                flush(first.connection)
            }
        }
    }

    // An open loop

    func markIdle(_ connection: LoadConnection) {
        guard !connection.isIdle else { return }
        connection.isIdle = true
        idleConnections.append(connection)
    }

    private func issueDueOperations(_ now: UInt64) {
        guard isIssuing, let end = schedule.map({ _ in min(now, recorder.end) }) else { return }
        while let next = schedule?.next, next <= end, let connection = idleConnections.popFirst() {
            connection.isIdle = false
            guard connection.state == .open, !connection.isFull else { continue }
            guard issueOperation(connection, dueAt: next, now) else { break }
            schedule?.advance()
            if !connection.isFull { markIdle(connection) }
            if !connection.needsFlush {
                connection.needsFlush = true
                connectionsToFlush.append(connection)
            }
        }
        for connection in connectionsToFlush {
            connection.needsFlush = false
            flush(connection)
        }
        connectionsToFlush.removeAll(keepingCapacity: true)
    }
}
