import DequeModule

/// The stages of an operation: issued, answered, finished.
extension LoadLoop {
    /// Issues operations until the connection's pipeline is full.
    func fillPipeline(_ connection: LoadConnection, _ now: UInt64) {
        guard isIssuing, connection.state == .open, !connection.isPaused else { return }
        guard schedule == nil else { return markIdle(connection) }
        guard recorder.successCount < control.completedMax else { return pause(connection, now) }
        guard !settings.isBatched else { return issueBatch(connection, now) }
        while !connection.isFull, issueOperation(connection, dueAt: now, now) {}
    }

    /// Queues the load's next operation on the connection. Returns false if no operations are left.
    func issueOperation(_ connection: LoadConnection, dueAt: UInt64, _ now: UInt64) -> Bool {
        guard let next = operationSource.next(of: connection.index, takesNewKey: control.avoidsOverwrites) else { return false }
        send(next, connection, dueAt: dueAt, now)
        endBatch(connection, hasWrite: next.request == .set)
        return true
    }

    private func issueBatch(_ connection: LoadConnection, _ now: UInt64) {
        guard connection.pending.isEmpty else { return }
        while !connection.isFull, let next = operationSource.next(of: connection.index) { send(next, connection, dueAt: now, now) }
        if !connection.pending.isEmpty { endBatch(connection, hasWrite: connection.pending.contains { $0.operation.request == .set }) }
    }

    private func send(_ next: OperationSource.PlannedOperation, _ connection: LoadConnection, dueAt: UInt64, _ now: UInt64) {
        operationSource.write(next, dialect, into: &connection.output)
        connection.pending.append(LoadConnection.PendingOperation(dueAt: dueAt, sentAt: now, operation: next))
    }

    private func endBatch(_ connection: LoadConnection, hasWrite: Bool) {
        let waits = hasWrite && replicaWait != nil
        if waits { connection.output.append(replicaWaitRequest) }
        connection.pending[connection.pending.count - 1].batchEnd =
            !waits ? .ownReply : replicaWait?.hasPrelude == true ? .prelude : .replicaWait
    }

    func handleReply(_ reply: Response, _ connection: LoadConnection, _ now: UInt64) {
        let index = connection.answeredCount
        if index > 0, connection.pending[index - 1].batchEnd == .prelude {
            connection.pending[index - 1].batchEnd = .replicaWait
            return
        }
        if index > 0, connection.pending[index - 1].batchEnd == .replicaWait {
            return finishBatch(connection, waitFailure: replicaWait?.failure(in: reply), now)
        }
        connection.pending[index].failure = failureOfReply(reply, to: connection.pending[index].operation, now)
        connection.answeredCount += 1
        if connection.pending[index].batchEnd == .ownReply { finishBatch(connection, waitFailure: nil, now) }
    }

    private func failureOfReply(_ reply: Response, to operation: OperationSource.PlannedOperation, _ now: UInt64) -> Response.Failure? {
        if case .failure(let failure) = reply { return failure }
        let isRead = operation.request == .get
        if let expected: ExpectedReply = settings.command?.reply ?? (settings.checksReplies ? (isRead ? .value : .done) : nil) {
            return expected.matches(reply, key: operation.key, settings) ? nil : .wrongReply
        }
        switch reply {
        case .done, .absent: if isRead { recorder.recordMissingKey(at: now) }
        case .strings, .pair: return .wrongReply
        case .integer, .value, .failure: break
        }
        return nil
    }

    private func finishBatch(_ connection: LoadConnection, waitFailure: Response.Failure?, _ now: UInt64) {
        let count = connection.answeredCount
        connection.answeredCount = 0
        for _ in 0..<count {
            var pending = connection.pending.removeFirst()
            if pending.failure == nil, pending.operation.request == .set { pending.failure = waitFailure }
            finish(pending, connection, now)
        }
    }

    func finish(_ pending: LoadConnection.PendingOperation, _ connection: LoadConnection, _ now: UInt64) {
        var operation = pending.operation
        if let failure = pending.failure {
            operationSource.recordFailure(operation.key, of: connection.index, isIndefinite: failure.isIndefinite)
            recorder.recordFailure(failure.code, at: now)
            // Preloading retries failed writes, so fail now if the server does not support the command. It would otherwise never end.
            if settings.visitsEachKeyOnce, settings.command != nil, failure.code == "ERR" || failure == .wrongReply {
                self.failure = BenchFailure("\(settings.endpoints[connection.endpoint]) refuses the fill: \(failure.code)")
            }
            // Pause only in a closed loop. An open loop keeps its rate after an error.
            if schedule == nil { pause(connection, now) }
        } else if operation.kind == .readModifyWrite, operation.request == .get {
            // Now send the write of the read-modify-write. Its latency counts from when the read was due.
            operation.request = .set
            send(operation, connection, dueAt: pending.dueAt, now)
            return endBatch(connection, hasWrite: true)
        } else {
            operationSource.recordSuccess(operation.key, operation.number)
            recorder.recordSuccess(operation.kind, dueAt: pending.dueAt, at: now)
        }
        fillPipeline(connection, now)
    }
}
