import DecreeCommands
import DecreeLinearizability
package import DecreePaxos
import DecreeReplica
package import DecreeShardState

/// Checks what the clients of one shard were told. Each check returns one line for each violation.
package struct CallChecks: Sendable {
    private let calls: [ClientCall]
    private let clocksAreRightUntil: Instant

    /// `calls` are in the order in which the clients made them. From `clocksAreRightUntil` on, the wall clocks of a quorum may be wrong,
    /// and keys may expire early.
    package init(_ calls: [ClientCall], clocksAreRightUntil: Instant = .distantFuture) {
        self.calls = calls
        self.clocksAreRightUntil = clocksAreRightUntil
    }

    /// Checks that every call is answered with an outcome that its command can have, unless the node's process ended first.
    package func answers(isStillUp: (NodeID, _ boot: UInt64) -> Bool) -> [String] {
        calls.compactMap { call in
            switch call.reply {
            case nil: isStillUp(call.node, call.boot) ? "answers: #\(call.number) was never answered" : nil
            case .outcome(let outcome)?:
                call.result == nil ? "answers: #\(call.number) \(call.input) \(call.key) is answered \(outcome)" : nil
            case .failed(.indeterminate)?: call.isRead ? "answers: read #\(call.number) is indeterminate" : nil
            case .failed?: nil
            }
        }
    }

    package func linearizability() -> [String] {
        var operations: [(key: String, call: KeyModel.Call)] = []
        for call in calls where !call.isLocal && !call.mayBeStale {
            guard let outcome = outcome(of: call) else { continue }
            let operation = KeyModel.Call(
                process: call.number, input: call.input, invoked: UInt64(call.invokedAt.nanoseconds), outcome: outcome)
            operations.append((call.key, operation))
            if let expiry = expiry(of: call) { operations.append((call.key, expiry)) }
        }
        return Checker(KeyModel(), stepsMax: 5_000_000).check(operations).compactMap { key, verdict in
            var verdict = verdict
            // A search that runs out of steps proves nothing. It is rare, and is repeated with a higher limit.
            if case .gaveUp = verdict {
                verdict = Checker(KeyModel(), stepsMax: 25_000_000).check(operations.filter { $0.key == key }).first?.1 ?? verdict
            }
            return verdict.isLinearizable ? nil : "linearizability of \(key): \(verdict)"
        }
    }

    /// Models the expiry of a value with a TTL, as a conditional delete that may take effect at any time after the TTL has run out.
    private func expiry(of call: ClientCall) -> KeyModel.Call? {
        guard let lifetime = call.lifetime, let value = call.input.tag else { return nil }
        let earliest = max(call.invokedAt, min(call.invokedAt + lifetime, clocksAreRightUntil))
        return KeyModel.Call(
            process: -1 - call.number, input: .deleteIfEqual(expected: value), invoked: UInt64(earliest.nanoseconds), outcome: .unknown)
    }

    /// The call's outcome for the linearizability checker. Nil if the call says nothing about the key.
    private func outcome(of call: ClientCall) -> KeyModel.Call.Outcome? {
        switch (call.reply, call.answeredAt) {
        case (.outcome?, let at?): return call.result.map { .returned($0, at: UInt64(at.nanoseconds)) }
        case (.failed(let failure)?, _) where failure.isDefinitelyNotApplied: return nil
        default: return call.isRead ? nil : .unknown
        }
    }

    /// Compares the log with what the clients were told. Each write takes effect at most once, and the writes of one process take effect in
    /// the order in which they were submitted.
    package func effects(of effective: [SessionCommand]) -> [String] {
        var counts: [String: Int] = [:]
        for command in effective { if let tag = command.mutation.tag { counts[tag, default: 0] += 1 } }
        // After an indefinite answer a client may repeat the write at another node, so one tag may have several attempts.
        var attempts: [String: [ClientCall]] = [:]
        for call in calls { if let tag = call.input.tag { attempts[tag, default: []].append(call) } }
        var problems: [String] = []
        for tag in attempts.keys.sorted() {
            guard let attempts = attempts[tag], let first = attempts.first else { continue }
            let count = counts[tag] ?? 0
            let (acknowledged, refused) = Self.fates(attempts)
            if count >= acknowledged, count <= attempts.count - refused { continue }
            problems.append(
                "exactly once: #\(first.number) \(first.input) was applied \(count) times; of \(attempts.count) attempts "
                    + "\(acknowledged) were acknowledged, and \(refused) were said not to have happened")
        }
        return problems + counters(effective) + sequences(effective) + order(effective)
    }

    /// Checks that a counter includes every acknowledged increment, and otherwise only increments with an unknown outcome.
    private func counters(_ effective: [SessionCommand]) -> [String] {
        var increments: [String: Int] = [:]
        for command in effective {
            for key in command.mutation.incrementedKeys { increments[String(decoding: key, as: UTF8.self), default: 0] += 1 }
        }
        return counterCalls.compactMap { key, calls in
            let (acknowledged, refused) = Self.fates(calls)
            let count = increments[key] ?? 0
            if count >= acknowledged, count <= calls.count - refused { return nil }
            return "exactly once: \(key) has \(count) increments; \(acknowledged) were acknowledged, "
                + "\(calls.count - refused - acknowledged) are open"
        }
    }

    private static func fates(_ calls: [ClientCall]) -> (acknowledged: Int, refused: Int) {
        let refused = calls.count { if case .failed(let failure)? = $0.reply { failure.isDefinitelyNotApplied } else { false } }
        return (calls.count(where: \.isAcknowledged), refused)
    }

    /// Checks that a command takes effect once, and before each command that names it as its predecessor.
    private func sequences(_ effective: [SessionCommand]) -> [String] {
        var problems: [String] = []
        // Maps each command that must no longer take effect to the sequence number of the applied command that rules it out.
        var closed: [CommandID: UInt64] = [:]
        for command in effective {
            if let earlier = closed[command.id] {
                problems.append("order: \(command.session) applied \(command.sequence) after \(earlier): \(command.mutation)")
            }
            closed[command.id] = command.sequence
            closed[CommandID(session: command.session, sequence: command.previous)] = command.sequence
        }
        return problems
    }

    /// Checks that the writes of one process take effect in submission order, even if they belong to different sessions.
    private func order(_ effective: [SessionCommand]) -> [String] {
        var handedOver: [String: ClientCall] = [:]
        var repeated: Set<String> = []
        for call in calls {
            if let tag = call.input.tag, handedOver.updateValue(call, forKey: tag) != nil { repeated.insert(tag) }
        }
        var problems: [String] = []
        var last: [[UInt64]: ClientCall] = [:]
        for command in effective {
            guard let tag = command.mutation.tag, let call = handedOver[tag], !repeated.contains(tag) else { continue }
            let process = [UInt64(call.node.rawValue), call.boot]
            if let before = last[process], before.number > call.number {
                problems.append("order: #\(call.number) takes effect after #\(before.number), both handed over at \(call.node)")
            }
            last[process] = call
        }
        return problems
    }

    /// Checks local reads of counters, which only go up. A local read includes every increment that was acknowledged before the staleness
    /// bound. It includes none from the future, and never goes back within one process.
    /// The replica that answers measures age on its own clock, which is off by at most `clockErrorPerMille`.
    package func localReads(stalenessMax: TimeSpan, clockErrorPerMille: Int64 = 20) -> [String] {
        let bound = TimeSpan(nanoseconds: stalenessMax.nanoseconds / (1000 - clockErrorPerMille) * 1000)
        return counterCalls.flatMap { key, increments in localReads(of: key, increments, bound: bound) }
    }

    private func localReads(of key: String, _ increments: [ClientCall], bound: TimeSpan) -> [String] {
        let acknowledged = increments.filter(\.isAcknowledged).compactMap(\.answeredAt)
        let locals = calls.filter { $0.isLocal && $0.key == key && $0.answeredAt != nil }
        var problems: [String] = []
        var earlier: [[UInt64]: [(answeredAt: Instant, value: Int64)]] = [:]
        for call in locals.sorted(by: { ($0.answeredAt ?? .zero) < ($1.answeredAt ?? .zero) }) {
            guard case .value(let text)? = call.result, let answeredAt = call.answeredAt else { continue }
            let value = text.flatMap { Int64($0) } ?? 0
            let readAt = call.isPart || call.isForwarded ? call.invokedAt : answeredAt
            let due = acknowledged.count { $0 < readAt - bound }
            let begun = increments.count { $0.invokedAt <= answeredAt }
            let read = "staleness: local read #\(call.number) of \(key) gives \(value)"
            if value < due, !call.mayBeStale { problems.append("\(read); \(due) increments are older than the bound") }
            if value > begun { problems.append("\(read); only \(begun) increments had been asked for") }
            let process = [UInt64(call.node.rawValue), call.boot]
            // Overlapping reads are not compared: two nodes may answer them if this node has just gained or lost its replica.
            if let before = earlier[process]?.last(where: { $0.answeredAt <= call.invokedAt })?.value, value < before {
                problems.append("\(read), which goes back from \(before)")
            }
            earlier[process, default: []].append((answeredAt, max(value, earlier[process]?.last?.value ?? value)))
        }
        return problems
    }

    /// The increments of each counter, sorted by the counter's key.
    private var counterCalls: [(key: String, calls: [ClientCall])] {
        var byKey: [String: [ClientCall]] = [:]
        for call in calls where call.input == .increment(by: 1) { byKey[call.key, default: []].append(call) }
        return byKey.keys.sorted().map { ($0, byKey[$0] ?? []) }
    }
}
