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
/// refused ones are resent only after all commands in flight are answered, and later ones wait behind them. A refused command
/// that a later one has overtaken fails instead.
final class MovingKeysRoute {
    /// The shard that was found to serve the keys, with the state of its key moves (splits and merges) when it was asked.
    private struct ServingShardLocation: Equatable {
        let candidateShardIndex: Int
        let keyTransfers: KeyTransfers
    }

    private struct Request {
        let command: Command
        let connection: ConnectionID
        let completion: (ServiceReply) -> Void
        /// The request's position in the order of arrival.
        let arrivalNumber: UInt64
        let arrivedAt: Instant
        var lastRefusingLocation: ServingShardLocation?
        var wasOvertakenByLaterRequest: Bool = false
    }

    private struct CandidateShard {
        let executor: () -> any CommandExecutor
        /// Whether the shard is being asked if it serves the keys, or has answered so recently that it must not be asked again yet.
        var isProbeThrottled: Bool = false
        /// The shard's last reply to the question whether it serves the keys. Nil until it has replied during the present search.
        var lastProbeReply: ServiceReply?
    }

    /// How long after its last answer the keys' old shard is still assumed to serve them. After that, all shards are asked again, since the
    /// old shard may have handed the keys over and then gone down.
    private static let keyLocationTimeToLive: TimeSpan = .milliseconds(1000)

    private let destinationShardName: String
    private let firstKey: [UInt8]
    private let isForLocalReads: Bool
    private let clock: RouterClock
    private let keyHandOverTimeout: TimeSpan
    /// The shards that might serve the keys: first the destination, then the shard that sends the keys to it, and so on. Keys never move
    /// back, so once a shard is found to serve them, the shards after it in this list are dropped.
    private var candidateShards: [CandidateShard]
    /// The index in `candidateShards` of the shard that owned the keys before any move.
    private let originalOwnerIndex: Int
    private var servingShardLocation: ServingShardLocation?
    private var keyLocationExpiresAt: Instant = .zero
    /// The requests that have yet to be sent, or sent again, in the order of their arrival.
    private var waitingRequests: Deque<Request> = []
    private var lastArrivalNumber: UInt64 = 0
    /// The number of commands in flight at a shard other than the destination, which serves the keys until it hands them over.
    private var requestsInFlight: Int = 0
    /// How many routes that were built for the previous cluster map still have unfinished commands for these keys. This route sends nothing
    /// until the count is 0.
    private var undrainedOldRouteCount: Int = 0
    private var isSendingWaitingRequests: Bool = false
    private var reorderingDetector = ReorderingDetector()

    /// With `isForLocalReads`, the route asks this node's own replicas instead of the leaders. A command fails if no shard has accepted it
    /// within `keyHandOverTimeout`.
    init(
        destinationShardName: String, firstKey: [UInt8], isForLocalReads: Bool, keyHandOverTimeout: TimeSpan, clock: RouterClock,
        candidateShards: [() -> any CommandExecutor]
    ) {
        self.destinationShardName = destinationShardName
        self.firstKey = firstKey
        self.isForLocalReads = isForLocalReads
        self.keyHandOverTimeout = keyHandOverTimeout
        self.clock = clock
        self.candidateShards = candidateShards.map { CandidateShard(executor: $0) }
        originalOwnerIndex = candidateShards.count - 1
    }

    /// Whether the destination shard is known to serve the keys.
    var haveKeysArrived: Bool { candidateShards.count == 1 }

    /// The executor of the shard that was last known to serve the keys.
    var servingShardExecutor: any CommandExecutor { candidateShards[candidateShards.count - 1].executor() }

    /// The executors of the shards that might serve the keys, now or later. The destination comes first.
    var candidateExecutors: [any CommandExecutor] { candidateShards.map { $0.executor() } }

    /// Whether commands can go straight to the destination shard: the keys have arrived there, and no earlier command is waiting or in
    /// flight on this route.
    var canBeBypassed: Bool { haveKeysArrived && isIdle }

    var isIdle: Bool { waitingRequests.isEmpty && requestsInFlight == 0 && undrainedOldRouteCount == 0 }

    /// Holds back this route's commands until those on `earlier` have finished, so that commands keep their order. `earlier` is the route
    /// that these keys had under the previous cluster map.
    func waitForEarlierRoute(_ earlier: MovingKeysRoute) {
        undrainedOldRouteCount += 1
        earlier.findServingShard { [self] _ in
            undrainedOldRouteCount -= 1
            sendWaitingRequests()
        }
    }

    /// Finds the shard that serves the keys, by sending a trivial read behind all earlier commands. `completion` gets that read's reply.
    func findServingShard(completion: @escaping (ServiceReply) -> Void) {
        execute(.query(.read(CountExisting(keys: [firstKey]))), of: .nodeInternal, completion: completion)
    }

    func execute(_ command: Command, of connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        if canBeBypassed {
            return servingShardExecutor.execute(command, isLocal: isForLocalReads, connection: connection, completion: completion)
        }
        let now = clock.now()
        if isIdle, now >= keyLocationExpiresAt { servingShardLocation = nil }
        lastArrivalNumber += 1
        waitingRequests.append(
            Request(command: command, connection: connection, completion: completion, arrivalNumber: lastArrivalNumber, arrivedAt: now))
        sendWaitingRequests()
    }

    /// Sends the waiting requests, or first searches for the shard that serves the keys. A shard can answer synchronously, which calls this
    /// function again. The nested call returns immediately, and the outer loop carries on.
    private func sendWaitingRequests() {
        guard !isSendingWaitingRequests else { return }
        isSendingWaitingRequests = true
        defer { isSendingWaitingRequests = false }
        while undrainedOldRouteCount == 0, !waitingRequests.isEmpty {
            if let servingShardLocation {
                send(waitingRequests.removeFirst(), to: servingShardLocation)
            } else if requestsInFlight > 0 {
                return
            } else if haveKeysArrived {
                let request = waitingRequests.removeFirst()
                if request.wasOvertakenByLaterRequest {
                    request.completion(.failed(.overtakenDuringKeyMove))
                    continue
                }
                servingShardExecutor.execute(
                    request.command, isLocal: isForLocalReads, connection: request.connection, completion: request.completion)
            } else if let holder = candidateShards.lastIndex(where: { !$0.isProbeThrottled }) {
                probeShardForKeys(holder)
            } else {
                return
            }
        }
    }

    // MARK: Sending commands to the keys' old shard

    private func send(_ request: Request, to location: ServingShardLocation) {
        // Do not resend a request to a shard that has already refused it, unless that shard's key moves have progressed since. The shard
        // still serves this route's keys, so it must have refused because the request's script uses some other key.
        guard request.lastRefusingLocation != location else { return request.completion(.keysElsewhere) }
        guard !request.wasOvertakenByLaterRequest else { return request.completion(.failed(.overtakenDuringKeyMove)) }
        requestsInFlight += 1
        if mustKeepOrder(request) { reorderingDetector.recordSend(of: request.connection) }
        candidateShards[location.candidateShardIndex].executor().execute(
            request.command, isLocal: isForLocalReads, connection: request.connection
        ) {
            [self] in
            handleReply(request, $0, at: location)
        }
    }

    private func handleReply(_ request: Request, _ reply: ServiceReply, at asked: ServingShardLocation) {
        requestsInFlight -= 1
        switch reply {
        case .keysElsewhere, .failed(.unavailable), .failed(.indeterminate), .failed(.replicaTooStale): servingShardLocation = nil
        case .outcome: keyLocationExpiresAt = clock.now() + Self.keyLocationTimeToLive
        case .failed: break
        }
        if reply == .keysElsewhere {
            var request = request
            request.lastRefusingLocation = asked
            // Requeue the request at its position in the order of arrival. Refusals can come out of order, since a read is refused faster
            // than an earlier write.
            waitingRequests.insert(
                request, at: waitingRequests.firstIndex { $0.arrivalNumber > request.arrivalNumber } ?? waitingRequests.count)
        }
        if mustKeepOrder(request), let taken = reorderingDetector.recordReply(reply, to: request.arrivalNumber, of: request.connection) {
            markRequests(of: request.connection, asOvertakenBy: taken)
        }
        if reply != .keysElsewhere { request.completion(reply) }
        sendWaitingRequests()
    }

    /// Whether the request must stay in order with its connection's other requests. Local reads after `READONLY` need not.
    private func mustKeepOrder(_ request: Request) -> Bool {
        !isForLocalReads && ReorderingDetector.mustKeepOrder(request.command, of: request.connection)
    }

    private func markRequests(of connection: ConnectionID, asOvertakenBy arrivalNumber: UInt64) {
        for (index, request) in waitingRequests.enumerated()
        where request.arrivalNumber < arrivalNumber && request.connection == connection && mustKeepOrder(request) {
            waitingRequests[index].wasOvertakenByLaterRequest = true
        }
    }

    // MARK: Finding the shard that serves the keys

    private func probeShardForKeys(_ holder: Int) {
        candidateShards[holder].isProbeThrottled = true
        candidateShards[holder].executor().execute(.query(.transfers), isLocal: isForLocalReads) { [self] reply in
            guard holder < candidateShards.count else { return }
            // A new shard claims to serve every key until its split starts, although it has none. So believe `serves` only if the shard is
            // the keys' original owner, or has recorded that keys are moving in.
            if let transfers = reply.decodedKeyTransfers, holder == originalOwnerIndex || transfers.initialTransfer != nil,
                transfers.serves(firstKey)
            {
                recordKeyLocation(ServingShardLocation(candidateShardIndex: holder, keyTransfers: transfers))
            } else {
                handleNegativeProbe(holder, reply)
            }
            sendWaitingRequests()
        }
    }

    private func recordKeyLocation(_ found: ServingShardLocation) {
        candidateShards.removeLast(candidateShards.count - found.candidateShardIndex - 1)
        candidateShards[found.candidateShardIndex].isProbeThrottled = false
        clearProbeReplies()
        servingShardLocation = requestsInFlight == 0 && !haveKeysArrived ? found : nil
        keyLocationExpiresAt = clock.now() + Self.keyLocationTimeToLive
    }

    private func handleNegativeProbe(_ holder: Int, _ reply: ServiceReply) {
        guard servingShardLocation == nil, requestsInFlight == 0, let first = waitingRequests.first else {
            return candidateShards[holder].isProbeThrottled = false
        }
        candidateShards[holder].lastProbeReply = reply
        let now = clock.now()
        if candidateShards.allSatisfy({ $0.lastProbeReply != nil }) { failWaitingRequests(at: now) }
        // Ask this shard again after a delay that grows with the time already waited: handing keys over takes a few round trips, but
        // waiting for an unreachable shard takes seconds. The timer captures `self` strongly, since a new cluster map can drop this route
        // while commands still wait on it.
        clock.runAfter(max(RouterClock.keyHandOverRetryDelay, (now - first.arrivedAt) / 8)) { [self] in
            guard holder < candidateShards.count else { return }
            candidateShards[holder].isProbeThrottled = false
            sendWaitingRequests()
        }
    }

    /// Fails waiting requests after all shards have replied and none serves the keys. If a shard was unreachable, all requests fail.
    /// Otherwise the keys are between two shards, and only requests that have waited for `keyHandOverTimeout` fail.
    private func failWaitingRequests(at now: Instant) {
        let failure = candidateShards.lazy.compactMap(\.lastProbeReply).first { $0.decodedKeyTransfers == nil }
        let refused = Array(waitingRequests.prefix { failure != nil || $0.arrivedAt + keyHandOverTimeout <= now })
        waitingRequests.removeFirst(refused.count)
        if waitingRequests.isEmpty { clearProbeReplies() }
        for request in refused { request.completion(failure ?? .failed(.keyMoveTimedOut(to: destinationShardName))) }
    }

    private func clearProbeReplies() { for holder in candidateShards.indices { candidateShards[holder].lastProbeReply = nil } }
}

extension ServiceReply {
    static let keysElsewhere: ServiceReply = .outcome(.failed(.keysElsewhere))
}

extension ServiceFailure {
    static let overtakenDuringKeyMove: ServiceFailure = .unavailable(
        "the keys were moving, and a later command of this connection may have run first: nothing happened")

    static func keyMoveTimedOut(to shard: String) -> ServiceFailure {
        .unavailable("the keys of shard \(shard) have been moving for too long: nothing happened")
    }
}
