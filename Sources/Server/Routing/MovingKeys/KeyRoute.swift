import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DequeModule

/// Routes commands for keys that move to a new shard (docs/internals/moving-keys.md). It sends commands only to a shard that has said that
/// it serves the keys.
///
/// It asks the new shard and all its sources in parallel, so only the shard that serves the keys has to be available. A *former shard* is
/// one of those sources. Once it has handed the keys over, it refuses commands without effect. To keep their order, refused commands wait
/// for the answers to all commands in flight, and later commands wait behind them.
final class KeyRoute {
    /// The shard that was found to serve the keys, and the state of its transfers when it said so.
    private struct Location: Equatable {
        let holder: Int
        let transfers: KeyTransfers
    }

    private struct Request {
        let command: Command
        let connection: ConnectionID
        let completion: (ServiceReply) -> Void
        /// The request's position in the order of arrival.
        let number: UInt64
        let arrivedAt: Instant
        var refusedAt: Location?
    }

    private struct Holder {
        let executor: () -> any CommandExecutor
        /// Whether a query for the shard's transfers is in flight, or was answered so recently that the next one has to wait.
        var isAsked: Bool = false
        /// The shard's last answer during the present search for the keys.
        var answer: ServiceReply?
    }

    /// How long after its last answer a former shard is still assumed to serve the keys. After that the search starts again, since it may
    /// have handed the keys over and then failed.
    private static let trustTime: TimeSpan = .milliseconds(1000)

    private let name: String
    private let firstKey: [UInt8]
    private let isLocal: Bool
    private let clock: RouterClock
    private let timeMax: TimeSpan
    /// The shards that may serve the keys: the new shard, its source, and so on. Keys never move back, so once a shard has served them, its
    /// sources are dropped.
    private var holders: [Holder]
    /// The index in `candidateShards` of the shard that has had the keys from the beginning.
    private let origin: Int
    private var location: Location?
    private var trustedUntil: Instant = .zero
    /// The requests that have yet to be sent, or sent again, in the order of their arrival.
    private var waiting: Deque<Request> = []
    private var lastNumber: UInt64 = 0
    /// The number of commands in flight at a former shard.
    private var inFlightCount: Int = 0
    /// How many routes of the previous map still have commands for these keys. Nothing is sent until those have finished.
    private var awaitedCount: Int = 0
    private var isProceeding: Bool = false

    /// With `isLocal`, the route asks this node's own replicas instead of the leaders. A command that no shard accepts fails after
    /// `timeMax`.
    init(name: String, firstKey: [UInt8], isLocal: Bool, timeMax: TimeSpan, clock: RouterClock, holders: [() -> any CommandExecutor]) {
        self.name = name
        self.firstKey = firstKey
        self.isLocal = isLocal
        self.timeMax = timeMax
        self.clock = clock
        self.holders = holders.map { Holder(executor: $0) }
        origin = holders.count - 1
    }

    /// Whether the new shard is known to serve the keys.
    var hasArrived: Bool { holders.count == 1 }

    /// The shard that was last known to serve the keys.
    var server: any CommandExecutor { holders[holders.count - 1].executor() }

    /// The shards that may serve the keys, now or later.
    var candidates: [any CommandExecutor] { holders.map { $0.executor() } }

    /// Whether commands can go straight to the new shard: the keys have arrived, and no earlier command is left on the route.
    var isDirect: Bool { hasArrived && isIdle }

    var isIdle: Bool { waiting.isEmpty && inFlightCount == 0 && awaitedCount == 0 }

    /// Holds back this route's commands until those on `earlier`, the keys' route under the previous map, have finished. That keeps their
    /// order.
    func follow(_ earlier: KeyRoute) {
        awaitedCount += 1
        earlier.locate { [self] _ in
            awaitedCount -= 1
            proceed()
        }
    }

    /// Finds the shard that serves the keys, by sending a trivial read behind all earlier commands. `completion` gets that read's reply.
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

    /// Sends the waiting requests, or searches for the keys if their shard is unknown. A shard may answer before its `execute` returns,
    /// which calls this again. That call does nothing, and the running loop goes on instead.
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
        // The shard has refused this request before, and its transfers have not changed since. So the refusal was about other keys, which a
        // script may use, and a retry would not help.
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
            // Requeue the request in the order of arrival. Refusals come in another order: a read is refused sooner than an earlier write.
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
            // A new shard that has recorded no transfer yet refuses no key, although it has none. So `serves` counts only for the original
            // shard, or for one with an incoming transfer.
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
        // Ask this shard again after a delay that grows with the wait: a hand-over takes a few round trips, but another shard's timeout
        // takes seconds. The timer holds `self` strongly, since after a new map nothing else may, and the waiting commands still need their
        // answers.
        clock.later(max(RouterClock.retryDelay, (now - first.arrivedAt) / 8)) { [self] in
            guard holder < holders.count else { return }
            holders[holder].isAsked = false
            proceed()
        }
    }

    /// Fails waiting requests after no shard has said that it serves the keys. If a shard can't be reached, all of them fail. Otherwise the
    /// keys are being handed over, and only those fail that have waited for `timeMax`.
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
