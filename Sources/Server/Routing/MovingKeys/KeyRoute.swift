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
        let shardIndex: Int
        let transfers: KeyTransfers
    }

    private struct Request {
        let command: Command
        let connection: ConnectionID
        let completion: (ServiceReply) -> Void
        /// The request's position in the order of arrival.
        let number: UInt64
        let arrivedAt: Instant
        var refusingLocation: Location?
    }

    private struct CandidateShard {
        let executor: () -> any CommandExecutor
        /// Whether a query for the shard's transfers is in flight, or was answered so recently that the next one has to wait.
        var isAsked: Bool = false
        /// The shard's last answer during the present search for the keys.
        var answer: ServiceReply?
    }

    /// How long after its last answer a former shard is still assumed to serve the keys. After that the search starts again, since it may
    /// have handed the keys over and then failed.
    private static let locationTrustTime: TimeSpan = .milliseconds(1000)

    private let name: String
    private let firstKey: [UInt8]
    private let isLocal: Bool
    private let clock: RouterClock
    private let timeMax: TimeSpan
    /// The shards that may serve the keys: the new shard, its source, and so on. Keys never move back, so once a shard has served them, its
    /// sources are dropped.
    private var candidateShards: [CandidateShard]
    /// The index in `candidateShards` of the shard that has had the keys from the beginning.
    private let originalShardIndex: Int
    private var location: Location?
    private var locationTrustedUntil: Instant = .zero
    /// The requests that have yet to be sent, or sent again, in the order of their arrival.
    private var waitingRequests: Deque<Request> = []
    private var lastNumber: UInt64 = 0
    /// The number of commands in flight at a former shard.
    private var inFlightCount: Int = 0
    /// How many routes of the previous map still have commands for these keys. Nothing is sent until those have finished.
    private var earlierRouteCount: Int = 0
    private var isSendingWaiting: Bool = false

    /// With `isLocal`, the route asks this node's own replicas instead of the leaders. A command that no shard accepts fails after
    /// `timeMax`.
    init(
        name: String, firstKey: [UInt8], isLocal: Bool, timeMax: TimeSpan, clock: RouterClock, candidateShards: [() -> any CommandExecutor]
    ) {
        self.name = name
        self.firstKey = firstKey
        self.isLocal = isLocal
        self.timeMax = timeMax
        self.clock = clock
        self.candidateShards = candidateShards.map { CandidateShard(executor: $0) }
        originalShardIndex = candidateShards.count - 1
    }

    /// Whether the new shard is known to serve the keys.
    var hasArrived: Bool { candidateShards.count == 1 }

    /// The shard that was last known to serve the keys.
    var servingExecutor: any CommandExecutor { candidateShards[candidateShards.count - 1].executor() }

    /// The shards that may serve the keys, now or later.
    var candidateExecutors: [any CommandExecutor] { candidateShards.map { $0.executor() } }

    /// Whether commands can go straight to the new shard: the keys have arrived, and no earlier command is left on the route.
    var isDirect: Bool { hasArrived && isIdle }

    var isIdle: Bool { waitingRequests.isEmpty && inFlightCount == 0 && earlierRouteCount == 0 }

    /// Holds back this route's commands until those on `earlier`, the keys' route under the previous map, have finished. That keeps their
    /// order.
    func queueBehind(_ earlier: KeyRoute) {
        earlierRouteCount += 1
        earlier.locate { [self] _ in
            earlierRouteCount -= 1
            sendWaitingRequests()
        }
    }

    /// Finds the shard that serves the keys, by sending a trivial read behind all earlier commands. `completion` gets that read's reply.
    func locate(completion: @escaping (ServiceReply) -> Void) {
        execute(.query(.read(CountExisting(keys: [firstKey]))), of: .node, completion: completion)
    }

    func execute(_ command: Command, of connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        if isDirect { return servingExecutor.execute(command, isLocal: isLocal, connection: connection, completion: completion) }
        let now = clock.now()
        if isIdle, now >= locationTrustedUntil { location = nil }
        lastNumber += 1
        waitingRequests.append(
            Request(command: command, connection: connection, completion: completion, number: lastNumber, arrivedAt: now))
        sendWaitingRequests()
    }

    /// Sends the waiting requests, or searches for the keys if their shard is unknown. A shard may answer before its `execute` returns,
    /// which calls this again. That call does nothing, and the running loop goes on instead.
    private func sendWaitingRequests() {
        guard !isSendingWaiting else { return }
        isSendingWaiting = true
        defer { isSendingWaiting = false }
        while earlierRouteCount == 0, !waitingRequests.isEmpty {
            if let location {
                send(waitingRequests.removeFirst(), to: location)
            } else if inFlightCount > 0 {
                return
            } else if hasArrived {
                let request = waitingRequests.removeFirst()
                servingExecutor.execute(request.command, isLocal: isLocal, connection: request.connection, completion: request.completion)
            } else if let holder = candidateShards.lastIndex(where: { !$0.isAsked }) {
                askWhetherServing(holder)
            } else {
                return
            }
        }
    }

    // MARK: Commands at a former shard

    private func send(_ request: Request, to location: Location) {
        // The shard has refused this request before, and its transfers have not changed since. So the refusal was about other keys, which a
        // script may use, and a retry would not help.
        guard request.refusingLocation != location else { return request.completion(.keysElsewhere) }
        inFlightCount += 1
        candidateShards[location.shardIndex].executor().execute(request.command, isLocal: isLocal, connection: request.connection) {
            [self] in
            handleReply(request, $0, at: location)
        }
    }

    private func handleReply(_ request: Request, _ reply: ServiceReply, at asked: Location) {
        inFlightCount -= 1
        switch reply {
        case .keysElsewhere, .failed(.unavailable), .failed(.indeterminate), .failed(.stale): location = nil
        case .outcome: locationTrustedUntil = clock.now() + Self.locationTrustTime
        case .failed: break
        }
        if reply == .keysElsewhere {
            var request = request
            request.refusingLocation = asked
            // Requeue the request in the order of arrival. Refusals come in another order: a read is refused sooner than an earlier write.
            waitingRequests.insert(request, at: waitingRequests.firstIndex { $0.number > request.number } ?? waitingRequests.count)
        } else {
            request.completion(reply)
        }
        sendWaitingRequests()
    }

    // MARK: Finding the keys

    private func askWhetherServing(_ holder: Int) {
        candidateShards[holder].isAsked = true
        candidateShards[holder].executor().execute(.query(.transfers), isLocal: isLocal) { [self] reply in
            guard holder < candidateShards.count else { return }
            // A new shard that has recorded no transfer yet refuses no key, although it has none. So `serves` counts only for the original
            // shard, or for one with an incoming transfer.
            if let transfers = reply.transfers, holder == originalShardIndex || transfers.incoming != nil, transfers.serves(firstKey) {
                recordLocation(Location(shardIndex: holder, transfers: transfers))
            } else {
                recordMiss(holder, reply)
            }
            sendWaitingRequests()
        }
    }

    private func recordLocation(_ found: Location) {
        candidateShards.removeLast(candidateShards.count - found.shardIndex - 1)
        candidateShards[found.shardIndex].isAsked = false
        endSearch()
        location = inFlightCount == 0 && !hasArrived ? found : nil
        locationTrustedUntil = clock.now() + Self.locationTrustTime
    }

    private func recordMiss(_ holder: Int, _ reply: ServiceReply) {
        guard location == nil, inFlightCount == 0, let first = waitingRequests.first else { return candidateShards[holder].isAsked = false }
        candidateShards[holder].answer = reply
        let now = clock.now()
        if candidateShards.allSatisfy({ $0.answer != nil }) { refuseWaiting(at: now) }
        // Ask this shard again after a delay that grows with the wait: a hand-over takes a few round trips, but another shard's timeout
        // takes seconds. The timer holds `self` strongly, since after a new map nothing else may, and the waiting commands still need their
        // answers.
        clock.runAfter(max(RouterClock.retryDelay, (now - first.arrivedAt) / 8)) { [self] in
            guard holder < candidateShards.count else { return }
            candidateShards[holder].isAsked = false
            sendWaitingRequests()
        }
    }

    /// Fails waiting requests after no shard has said that it serves the keys. If a shard can't be reached, all of them fail. Otherwise the
    /// keys are being handed over, and only those fail that have waited for `timeMax`.
    private func refuseWaiting(at now: Instant) {
        let failure = candidateShards.lazy.compactMap(\.answer).first { $0.transfers == nil }
        let refused = Array(waitingRequests.prefix { failure != nil || $0.arrivedAt + timeMax <= now })
        waitingRequests.removeFirst(refused.count)
        if waitingRequests.isEmpty { endSearch() }
        for request in refused { request.completion(failure ?? .failed(.keysMoving(to: name))) }
    }

    private func endSearch() { for holder in candidateShards.indices { candidateShards[holder].answer = nil } }
}

extension ServiceReply {
    static let keysElsewhere: ServiceReply = .outcome(.failed(.keysElsewhere))
}

extension ServiceFailure {
    static func keysMoving(to shard: String) -> ServiceFailure {
        .unavailable("the keys of shard \(shard) have been moving for too long: nothing happened")
    }
}
