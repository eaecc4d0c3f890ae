import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DequeModule

/// Routes commands for a range of keys that is moving to a new shard (docs/internals/moving-keys.md). It sends commands only to a shard
/// that has confirmed that it serves the keys.
///
/// To find that shard, it asks the new shard and all earlier owners of the keys in parallel, so only the one that serves them has to be
/// available. An earlier owner that has handed the keys over refuses commands without executing them. To keep the commands in order,
/// refused ones are resent only after all commands in flight are answered, and later ones wait behind them.
final class KeyRoute {
    /// The shard that was found to serve the keys, and the state of its splits and merges at that moment.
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
        /// Whether the shard is being asked if it serves the keys, or has answered so recently that it must not be asked again yet.
        var isAsked: Bool = false
        /// The shard's last reply to the question whether it serves the keys. Nil until it has replied during the present search.
        var answer: ServiceReply?
    }

    /// How long after its last answer the keys' old shard is still assumed to serve them. After that, all shards are asked again, since the
    /// old shard may have handed the keys over and then gone down.
    private static let locationTrustTime: TimeSpan = .milliseconds(1000)

    private let name: String
    private let firstKey: [UInt8]
    private let isLocal: Bool
    private let clock: RouterClock
    private let timeMax: TimeSpan
    /// The shards that might serve the keys: first the destination, then the shard that sends the keys to it, and so on. Keys never move
    /// back, so once a shard is found to serve them, the shards after it in this list are dropped.
    private var candidateShards: [CandidateShard]
    /// The index in `candidateShards` of the shard that owned the keys before any move.
    private let originalShardIndex: Int
    private var location: Location?
    private var locationTrustedUntil: Instant = .zero
    /// The requests that have yet to be sent, or sent again, in the order of their arrival.
    private var waitingRequests: Deque<Request> = []
    private var lastNumber: UInt64 = 0
    /// The number of commands in flight at a shard that serves the keys until they move on.
    private var inFlightCount: Int = 0
    /// How many routes from the previous cluster map still have unfinished commands for these keys. This route sends nothing until those
    /// have finished.
    private var earlierRouteCount: Int = 0
    private var isSendingWaiting: Bool = false

    /// With `isForLocalReads`, the route asks this node's own replicas instead of the leaders. A command fails if no shard has accepted it
    /// within `keyHandOverTimeout`.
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

    /// Whether the destination shard is known to serve the keys.
    var hasArrived: Bool { candidateShards.count == 1 }

    /// The executor of the shard that was last known to serve the keys.
    var servingExecutor: any CommandExecutor { candidateShards[candidateShards.count - 1].executor() }

    /// The executors of the shards that might serve the keys, now or later. The destination comes first.
    var candidateExecutors: [any CommandExecutor] { candidateShards.map { $0.executor() } }

    /// Whether commands can go straight to the destination shard: the keys have arrived there, and no earlier command is waiting or in
    /// flight on this route.
    var isDirect: Bool { hasArrived && isIdle }

    var isIdle: Bool { waitingRequests.isEmpty && inFlightCount == 0 && earlierRouteCount == 0 }

    /// Holds back this route's commands until those on `earlier` have finished, so that commands keep their order. `earlier` is the route
    /// that these keys had under the previous cluster map.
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

    /// Sends the waiting requests, or first searches for the shard that serves the keys. A shard can answer synchronously, which calls this
    /// function again. The nested call returns immediately, and the outer loop carries on.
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

    // MARK: Sending commands to the keys' old shard

    private func send(_ request: Request, to location: Location) {
        // Do not resend a request that this shard has already refused, if its splits and merges have not progressed since. The shard still
        // serves this route's keys, so the refusal was about some other key that a script uses.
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
            // Requeue the request at its position in the order of arrival. Refusals can come out of order, since a read is refused faster
            // than an earlier write.
            waitingRequests.insert(request, at: waitingRequests.firstIndex { $0.number > request.number } ?? waitingRequests.count)
        } else {
            request.completion(reply)
        }
        sendWaitingRequests()
    }

    // MARK: Finding the shard that serves the keys

    private func askWhetherServing(_ holder: Int) {
        candidateShards[holder].isAsked = true
        candidateShards[holder].executor().execute(.query(.transfers), isLocal: isLocal) { [self] reply in
            guard holder < candidateShards.count else { return }
            // A new shard whose split has not started yet claims to serve every key, although it has none. So trust `serves` only from the
            // keys' original owner, or from a shard that has recorded an incoming move.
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
        // Ask this shard again after a delay that grows with the time already waited: handing keys over takes a few round trips, but
        // waiting for an unreachable shard takes seconds. The timer captures `self` strongly, since a new cluster map can drop this route
        // while commands still wait on it.
        clock.runAfter(max(RouterClock.retryDelay, (now - first.arrivedAt) / 8)) { [self] in
            guard holder < candidateShards.count else { return }
            candidateShards[holder].isAsked = false
            sendWaitingRequests()
        }
    }

    /// Fails waiting requests after all shards have replied and none serves the keys. If a shard was unreachable, all requests fail.
    /// Otherwise the keys are between two shards, and only requests that have waited for `keyHandOverTimeout` fail.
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
