import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DequeModule

/// Routes commands for keys that move to a new shard (docs/internals/moving-keys.md). It sends commands only to a shard that has said that it serves the keys.
///
/// It asks the new shard and all its sources at once, so only the shard that serves the keys has to be available. A shard that has handed the keys
/// over refuses commands without effect. Refused commands wait for the answers to all commands in flight, and later commands wait behind them.
final class KeyRoute {
    /// A shard that serves the keys, and its transfers when it said so.
    private struct Location: Equatable {
        let holder: Int
        let transfers: KeyTransfers
    }

    private struct Request {
        let command: Command
        let connection: ConnectionID
        let completion: (ServiceReply) -> Void
        /// Ascends in the order of arrival.
        let number: UInt64
        let arrivedAt: Instant
        var refusedAt: Location?
    }

    private struct Holder {
        let executor: () -> any CommandExecutor
        /// A query is in flight, or has just been answered.
        var isAsked: Bool = false
        /// Its last answer during the present search.
        var answer: ServiceReply?
    }

    /// A former shard that has not answered for this long is asked again. It may have handed the keys over, and have failed since.
    private static let trustTime: TimeSpan = .milliseconds(1000)

    private let name: String
    private let firstKey: [UInt8]
    private let isLocal: Bool
    private let clock: RouterClock
    private let timeMax: TimeSpan
    /// The new shard, its source, and so on. Keys never move back, so the sources of a shard that has served the keys are dropped.
    private var holders: [Holder]
    /// The holder that has had the keys from the beginning.
    private let origin: Int
    private var location: Location?
    private var trustedUntil: Instant = .zero
    /// Ascending by number.
    private var waiting: Deque<Request> = []
    private var lastNumber: UInt64 = 0
    /// The number of commands in flight at a former shard.
    private var inFlightCount: Int = 0
    /// The earlier routes that still have commands.
    private var awaitedCount: Int = 0
    private var isProceeding: Bool = false

    /// With `isLocal` it asks this node's own replicas. A command that no shard takes is refused after `timeMax`.
    init(name: String, firstKey: [UInt8], isLocal: Bool, timeMax: TimeSpan, clock: RouterClock, holders: [() -> any CommandExecutor]) {
        self.name = name
        self.firstKey = firstKey
        self.isLocal = isLocal
        self.timeMax = timeMax
        self.clock = clock
        self.holders = holders.map { Holder(executor: $0) }
        origin = holders.count - 1
    }

    /// The new shard serves the keys.
    var hasArrived: Bool { holders.count == 1 }

    /// The shard that was last known to serve the keys.
    var server: any CommandExecutor { holders[holders.count - 1].executor() }

    /// The shards that may serve the keys, now or later.
    var candidates: [any CommandExecutor] { holders.map { $0.executor() } }

    /// Commands go straight to the new shard.
    var isDirect: Bool { hasArrived && isIdle }

    var isIdle: Bool { waiting.isEmpty && inFlightCount == 0 && awaitedCount == 0 }

    /// Commands for these keys have taken another route so far. Those that are still on it come first.
    func follow(_ earlier: KeyRoute) {
        awaitedCount += 1
        earlier.locate { [self] _ in
            awaitedCount -= 1
            proceed()
        }
    }

    /// Answers once a shard serves the keys, after all earlier commands.
    func locate(completion: @escaping (ServiceReply) -> Void) {
        execute(.query(.read(CountExisting(keys: [firstKey]))), of: .node, completion: completion)
    }

    func execute(_ command: Command, of connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        if isDirect { return server.execute(command, isLocal: isLocal, connection: connection, completion: completion) }
        let now = clock.now()
        if isIdle, now >= trustedUntil { location = nil }
        lastNumber += 1
        waiting.append(Request(command: command, connection: connection, completion: completion, number: lastNumber, arrivedAt: now))
        proceed()
    }

    /// A shard may answer before its `execute` returns. The loop handles that answer without recursion.
    private func proceed() {
        guard !isProceeding else { return }
        isProceeding = true
        defer { isProceeding = false }
        while awaitedCount == 0, !waiting.isEmpty {
            if let location {
                send(waiting.removeFirst(), to: location)
            } else if inFlightCount > 0 {
                return
            } else if hasArrived {
                let request = waiting.removeFirst()
                server.execute(request.command, isLocal: isLocal, connection: request.connection, completion: request.completion)
            } else if let holder = holders.lastIndex(where: { !$0.isAsked }) {
                ask(holder)
            } else {
                return
            }
        }
    }

    // MARK: Commands at a former shard

    private func send(_ request: Request, to location: Location) {
        // No transfer has changed since the refusal, so it was about other keys: a script may use any.
        guard request.refusedAt != location else { return request.completion(.keysElsewhere) }
        inFlightCount += 1
        holders[location.holder].executor().execute(request.command, isLocal: isLocal, connection: request.connection) { [self] in
            answered(request, $0, at: location)
        }
    }

    private func answered(_ request: Request, _ reply: ServiceReply, at asked: Location) {
        inFlightCount -= 1
        switch reply {
        case .keysElsewhere, .failed(.unavailable), .failed(.indeterminate), .failed(.stale): location = nil
        case .outcome: trustedUntil = clock.now() + Self.trustTime
        case .failed: break
        }
        if reply == .keysElsewhere {
            var request = request
            request.refusedAt = asked
            // A read is refused sooner than a write that came before it.
            waiting.insert(request, at: waiting.firstIndex { $0.number > request.number } ?? waiting.count)
        } else {
            request.completion(reply)
        }
        proceed()
    }

    // MARK: Finding the keys

    private func ask(_ holder: Int) {
        holders[holder].isAsked = true
        holders[holder].executor().execute(.query(.transfers), isLocal: isLocal) { [self] reply in
            guard holder < holders.count else { return }
            // A new shard that has recorded nothing yet refuses nothing, and has no keys.
            if let transfers = reply.transfers, holder == origin || transfers.incoming != nil, transfers.serves(firstKey) {
                found(Location(holder: holder, transfers: transfers))
            } else {
                missed(holder, reply)
            }
            proceed()
        }
    }

    private func found(_ found: Location) {
        holders.removeLast(holders.count - found.holder - 1)
        holders[found.holder].isAsked = false
        endSearch()
        location = inFlightCount == 0 && !hasArrived ? found : nil
        trustedUntil = clock.now() + Self.trustTime
    }

    private func missed(_ holder: Int, _ reply: ServiceReply) {
        guard location == nil, inFlightCount == 0, let first = waiting.first else { return holders[holder].isAsked = false }
        holders[holder].answer = reply
        let now = clock.now()
        if holders.allSatisfy({ $0.answer != nil }) { refuseWaiting(at: now) }
        // A hand-over takes a few round trips. Another holder's timeout takes seconds.
        // After a new map only this timer may hold the route, and its commands still need their answers.
        clock.later(max(RouterClock.retryDelay, (now - first.arrivedAt) / 8)) { [self] in
            guard holder < holders.count else { return }
            holders[holder].isAsked = false
            proceed()
        }
    }

    /// No shard has said that it serves the keys. Either one can't be reached, or the keys are being handed over.
    private func refuseWaiting(at now: Instant) {
        let failure = holders.lazy.compactMap(\.answer).first { $0.transfers == nil }
        let refused = Array(waiting.prefix { failure != nil || $0.arrivedAt + timeMax <= now })
        waiting.removeFirst(refused.count)
        if waiting.isEmpty { endSearch() }
        for request in refused { request.completion(failure ?? .failed(.keysMoving(to: name))) }
    }

    private func endSearch() { for holder in holders.indices { holders[holder].answer = nil } }
}

extension ServiceReply {
    static let keysElsewhere: ServiceReply = .outcome(.failed(.keysElsewhere))
}

extension ServiceFailure {
    static func keysMoving(to shard: String) -> ServiceFailure {
        .unavailable("the keys of shard \(shard) have been moving for too long: nothing happened")
    }
}
