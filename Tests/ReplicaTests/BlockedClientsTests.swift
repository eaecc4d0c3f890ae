import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeRouting
import DecreeRows
import DecreeShardState
import Testing

/// Tests which of the blocked clients may take an element.
@Suite struct BlockedClientsTests {
    private final class Clients {
        let shard: LoneShard
        /// The clients that have been woken, by their arrival times.
        var told: [Int64] = []
        var stillNew: [Int64] = []

        init() throws {
            shard = try LoneShard()
            shard.run()
        }

        func wait(_ arrival: Int64, for keys: String..., kind: Collection.Kind = .list) {
            arrive(arrival, for: keys, kind: kind)
            shard.run(for: .milliseconds(0))
        }

        func arrive(_ arrival: Int64, for keys: [String], kind: Collection.Kind = .list) {
            let names = keys.map { Array($0.utf8) }
            let waiting = AwaitElements(keys: names, arrival: arrival, awaited: .elements(kind))
            shard.server.execute(.query(.read(waiting)), isLocal: false) { [unowned self] reply in
                if reply == .outcome(.integer(1)) { told.append(arrival) }
                if reply == .outcome(.integer(-1)) { stillNew.append(arrival) }
            }
        }

        func leave(_ arrival: Int64, _ key: String) {
            let leaving = StopAwaiting(keys: [Array(key.utf8)], arrival: arrival)
            shard.server.execute(.query(.read(leaving)), isLocal: false) { _ in }
            shard.run(for: .milliseconds(0))
        }

        func prepare(_ line: String) -> TransactionID {
            let id = TransactionID(number: 1, coordinator: 7)
            let part = Transaction(conditions: [], commands: [.mutation(.request(line))])
            run(.twoPhase(.prepare(PrepareRequest(id: id, participants: ["other", "shard1"], mayWait: false, transaction: part))))
            return id
        }

        func run(_ line: String) { run(.request(line)) }

        func run(_ mutation: Mutation) {
            shard.server.execute(.mutation(mutation), isLocal: false) { _ in }
            shard.run(for: .milliseconds(0))
        }
    }

    @Test func longestWaitingClientIsWokenFirst() throws {
        let clients = try Clients()
        clients.wait(300, for: "q")
        clients.wait(100, for: "other", "q")
        clients.wait(200, for: "q")
        clients.run("RPUSH q 1")
        #expect(clients.told == [100])
        // The element stays reserved until it is popped.
        clients.run("RPUSH q 2")
        #expect(clients.told == [100, 200])
        clients.run("LPOP q")
        clients.run("LPOP q")
        #expect(clients.told == [100, 200])
        clients.run("RPUSH q 3 4 5")
        #expect(clients.told == [100, 200, 300])
        clients.wait(400, for: "q")
        #expect(clients.told == [100, 200, 300, 400])
    }

    @Test func blockingWaitStartedDuringReplicaCloseLeaksNoQuery() throws {
        let shard = try LoneShard()
        shard.run()
        shard.holdsReads = true
        // This read ends while the replica closes.
        shard.server.execute(.query(.count), isLocal: true) { [unowned shard] _ in
            shard.server.received(.query(token: 1, .read(AwaitElements(keys: [[1]], arrival: 1))), from: NodeID(rawValue: 9))
        }
        shard.run(for: .milliseconds(0))
        shard.removeServer()
        #expect(shard.clients.unansweredQueryCount == 0)
    }

    @Test func waitCancelledBeforeFirstKeyCheckIsReportedAsUnchecked() throws {
        let clients = try Clients()
        clients.wait(1, for: "q")
        clients.run("SADD q 1")
        clients.arrive(2, for: ["q"])
        clients.leave(2, "q")
        clients.leave(1, "q")
        #expect(clients.told.isEmpty && clients.stillNew == [2])
    }

    /// The coordinator answers before the shard has the decision.
    @Test(arguments: [1, 600] as [Int64]) func blockingPopSeesKeyTypeWrittenByPreparedTransaction(count: Int64) throws {
        let clients = try Clients()
        let id = clients.prepare("SET q text")
        for arrival in 1...count { clients.arrive(arrival, for: ["q"]) }
        clients.run("SET unlocked text")
        clients.wait(1_000, for: "unlocked")
        #expect(clients.told == [1_000])
        clients.run(.twoPhase(.commit(id, [])))
        clients.shard.run(for: .milliseconds(200))
        #expect(clients.told == [1_000] + Array(1...count))
    }

    @Test(arguments: [false, true]) func blockingPopReportsWrongTypeEvenWhileKeyIsLocked(isStalled: Bool) throws {
        let clients = try Clients()
        clients.run("SET text a")
        let id = clients.prepare("DEL text q")
        if isStalled { clients.run(.twoPhase(.stall(id))) }
        clients.wait(1, for: "text")
        clients.wait(2, for: "q")
        clients.shard.run(for: .milliseconds(10))
        #expect(clients.told == [1])
        let before = clients.shard.queries.count
        clients.shard.run(for: .milliseconds(200))
        #expect(clients.shard.queries[before...].contains { if case .transaction = $0 { true } else { false } } == !isStalled)
        clients.leave(2, "q")
        #expect(clients.stillNew == [2])
    }

    @Test func clientArrivingDuringAPushDoesNotOvertakeWaiters() throws {
        let clients = try Clients()
        // The first write opens a session, in a batch of its own.
        clients.run("RPUSH other 1")
        clients.wait(1, for: "q")
        clients.shard.whileApplying = {
            clients.arrive(2, for: ["q"])
            clients.shard.server.endEventLoopIteration()
        }
        clients.run("RPUSH q 1")
        #expect(clients.told == [1])
        clients.run("RPUSH q 2")
        #expect(clients.told == [1, 2])
    }

    @Test func nextWaiterIsWokenIfWokenClientDoesNotPop() throws {
        let clients = try Clients()
        clients.wait(1, for: "z", kind: .sortedSet)
        clients.wait(2, for: "z", kind: .sortedSet)
        clients.run("ZADD z 0 a")
        #expect(clients.told == [1])
        clients.shard.run(for: .milliseconds(1_100))
        #expect(clients.told == [1, 2])
    }

    /// A client that arrives at a key of the wrong type is told immediately. Clients that are already waiting are not affected.
    @Test func wrongTypeErrorGoesToNewWaitersOnly() throws {
        let clients = try Clients()
        clients.wait(1, for: "q")
        clients.run("HSET q field value")
        #expect(clients.told.isEmpty)
        clients.wait(2, for: "q")
        clients.wait(3, for: "q")
        #expect(clients.told == [2, 3], "an error is for everybody")
        clients.run("HDEL q field")
        clients.run("RPUSH q 1 2")
        #expect(clients.told == [2, 3, 1])
    }

    /// No client was blocked any more when the element was taken.
    @Test func popReleasesTheElementsReservation() throws {
        let clients = try Clients()
        clients.wait(1, for: "q")
        clients.run("RPUSH q 1")
        clients.run("LPOP q")
        clients.run("RPUSH q 2")
        clients.wait(2, for: "q")
        #expect(clients.told == [1, 2])
    }

    /// Many clients wait for a second at a time, and then ask again.
    @Test func departedClientDoesNotBlockOtherWaiters() throws {
        let clients = try Clients()
        clients.wait(1, for: "q")
        clients.wait(2, for: "q")
        clients.leave(1, "q")
        clients.run("RPUSH q 1")
        #expect(clients.told == [2])
        clients.wait(3, for: "q")
        clients.leave(2, "q")
        #expect(clients.told == [2, 3])
    }

    @Test func elementsOfSeveralKeysGoToTheLongestWaitingClients() throws {
        let clients = try Clients()
        clients.wait(3, for: "low")
        clients.wait(2, for: "high")
        clients.wait(1, for: "high", "low")
        clients.run("RPUSH from 1 2")
        clients.shard.server.execute(.mutation(.request("RPUSH low 1")), isLocal: false) { _ in }
        clients.run("RPUSH high 1")
        #expect(clients.told.first == 1 && clients.told.count == 2)
    }

    @Test func readCostOfAWakeUpIsIndependentOfWaiterCount() throws {
        let counts = try [10, 1000].map { (waiterCount: Int64) in
            let clients = try Clients()
            for arrival in 1...waiterCount { clients.wait(arrival, for: "high", "normal") }
            let before = clients.shard.queries.count
            for job in 1...Int64(5) {
                clients.run("RPUSH normal job")
                clients.run("LPOP normal")
                clients.wait(waiterCount + job, for: "high", "normal")
            }
            #expect(clients.told == [1, 2, 3, 4, 5])
            return clients.shard.queries[before...].reduce(0) { $0 + $1.bytes.count }
        }
        #expect(counts[0] == counts[1])
    }

    @Test func droppedReadForBlockedClientIsRetried() throws {
        let clients = try Clients()
        clients.wait(1, for: "q")
        clients.shard.holdsReads = true
        clients.run("RPUSH q 1")
        clients.shard.holdsReads = false
        clients.shard.server.handleStorageEvent(.readsDropped(1))
        clients.shard.run(for: .milliseconds(100))
        #expect(clients.told == [1])
    }

    @Test func wokenClientThatFindsNoElementKeepsItsQueuePosition() throws {
        let clients = try Clients()
        clients.wait(1, for: "q")
        clients.run("RPUSH q 1")
        // Another command takes it first.
        clients.run("LPOP q")
        clients.wait(1, for: "q")
        clients.wait(2, for: "q")
        clients.run("RPUSH q 2")
        #expect(clients.told == [1, 1])
    }
}
