import DequeModule

/// The life cycle of an operation: issued, answered, finished.
extension LoadLoop {
    /// Issues operations until the connection's pipeline is full.
    func offer(_ connection: LoadConnection, _ now: UInt64) {
        guard isIssuing, connection.state == .open, !connection.isPaused else { return }
        guard schedule == nil else { return becomeIdle(connection) }
        while !connection.isFull, issue(connection, intended: now, now) {}
    }

    /// Returns false if no operations are left.
    func issue(_ connection: LoadConnection, intended: UInt64, _ now: UInt64) -> Bool {
        guard let next = source.next(of: connection.index) else { return false }
        send(next, connection, intended: intended, now)
        return true
    }

    private func send(_ next: OperationSource.Next, _ connection: LoadConnection, intended: UInt64, _ now: UInt64) {
        source.write(next, dialect, into: &connection.output)
        connection.pending.append(
            LoadConnection.Pending(intended: intended, sent: now, operation: next, repliesLeft: dialect.replyCount(next.request)))
    }

    func take(_ reply: Response, _ connection: LoadConnection, _ now: UInt64) {
        let isRead = connection.pending[0].operation.request == .get
        switch reply {
        case .failure(let failure):
            if connection.pending[0].failure == nil { connection.pending[0].failure = failure }
        case .integer(let count) where !isRead && count < settings.waitFor:
            let failure = Response.Failure(code: "TOOFEWREPLICAS", isIndefinite: true)
            if connection.pending[0].failure == nil { connection.pending[0].failure = failure }
        case .done, .absent: if isRead { recorder.miss(at: now) }
        case .integer, .value: break
        }
        connection.pending[0].repliesLeft -= 1
        guard connection.pending[0].repliesLeft == 0 else { return }
        finish(connection.pending.removeFirst(), connection, now)
    }

    func finish(_ pending: LoadConnection.Pending, _ connection: LoadConnection, _ now: UInt64) {
        var operation = pending.operation
        if let failure = pending.failure {
            source.failed(operation.key, of: connection.index, isIndefinite: failure.isIndefinite)
            recorder.fail(failure.code, at: now)
            // An open loop continues at its rate after an error.
            if schedule == nil { pause(connection, now) }
        } else if operation.kind == .readModifyWrite, operation.request == .get {
            // The latency of the second half counts from the start of the first.
            operation.request = .set
            return send(operation, connection, intended: pending.intended, now)
        } else {
            source.succeeded(operation.key, operation.number)
            recorder.succeed(operation.kind, intended: pending.intended, at: now)
        }
        offer(connection, now)
    }
}
