import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import Testing

@Suite("Keys on their way to another shard")
struct KeySenderTests {
    private static let key = Array("m".utf8)

    /// Elements of a deleted collection stay in the table for a while, and belong to no key. If many other keys have changed too, the key
    /// is read again before all its old elements are sent.
    @Test(arguments: [0, 2_000]) func recreatedKeyArrivesWithoutItsOldElements(otherKeys: Int) throws {
        let move = try Move()
        try move.source.run(.request("SADD ? ?", [Self.key], (0..<40).map { Array("old \($0)".utf8) }))
        move.sender.start()
        #expect(try move.run { try !move.target.elements(of: Self.key).isEmpty })
        try #require(try move.target.elements(of: Self.key).count < 40, "it is on its way")

        move.deleted = move.source.table
        #expect(try move.source.run(.write(DeleteKeys(keys: [Self.key]))) == .integer(1), "its shard has not handed it over yet")
        #expect(try move.source.run(.request("SADD ? ?", [Self.key], [Array("new".utf8)])) == .integer(1))
        let elements = try move.source.elements(of: Self.key)
        let keys = [Self.key] + (0..<otherKeys).map { Array("m\($0)".utf8) }
        move.sender.keysChanged(KeyChanges(keys.map { KeyChange(key: $0, events: []) }))
        #expect(move.run { move.sender.replicatedStage == .finished })
        #expect(try move.target.elements(of: Self.key) == elements)
    }

    @Test func elementOrderMovesWithTheKey() throws {
        let move = try Move()
        move.source.rules = .level4
        try move.source.run(.request("HSET m z 1 a 2"))
        let order = try #require(try move.source.table.rows.collection(of: Self.key)?.order)
        let elements = try move.source.elements(of: Self.key)
        move.sender.start()
        #expect(move.run { move.sender.replicatedStage == .finished })
        #expect(try move.target.elements(of: Self.key) == elements)
        #expect(try move.target.table.rows.collection(of: Self.key)?.order == order)
    }

    @Test(arguments: [false, true]) func theSourceCountsOnlyItsOwnKeysWhileItDeletesTheMovedOnes(changesLeader: Bool) throws {
        let move = try Move()
        move.receiverLevel = .v8
        try move.source.run(.write(SetStrings(pairs: (["a"] + (0..<1200).map { "m\($0)" }).map { .init(key: Array($0.utf8), value: []) })))
        move.sender.start()
        #expect(move.run { move.target.table.machine.transfers.initialTransfer?.hasArrived == true })
        if changesLeader {
            move.sender.stop()
            move.sender.start()
        }
        #expect(move.run { move.source.table.rows.count < 1201 })
        #expect(move.source.table.rows.count > 1)
        #expect(try move.source.table.answer(.count) == .integer(1))
    }

    @Test func splitFinishesWhileOtherKeysAreAddedFasterThanTheScan() throws {
        let move = try Move()
        move.sender.start()
        let isFinished = try move.run(steps: 80) {
            let first = move.source.table.rows.largestID
            // A page has 1,024 rows while keys are copied, and 500 while they are deleted.
            let count: UInt64 = move.sender.replicatedStage == .handedOver ? 510 : 1_030
            let pairs = (first..<first + count).map { SetStrings.Pair(key: Array("a\($0)".utf8), value: []) }
            try move.source.run(.write(SetStrings(pairs: pairs)))
            return move.sender.replicatedStage == .finished
        }
        #expect(isFinished)
    }

    @Test func theHandOverWaitsForALongScript() throws {
        let move = try Move()
        move.hasLongScript = true
        move.sender.start()
        #expect(!move.run(steps: 100) { move.sender.replicatedStage == .handingOver })
        move.hasLongScript = false
        #expect(move.run { move.sender.replicatedStage == .finished })
    }

    /// Once the handover begins, nobody can write the keys until the rest is copied.
    @Test func aLargeCollectionIsCopiedBeforeItsKeyIsHandedOver() throws {
        let move = try Move()
        try move.source.run(.request("SADD ? ?", [Self.key], (0..<40).map { Array("member \($0)".utf8) }))
        move.sender.start()
        #expect(move.run { move.sender.replicatedStage == .handingOver })
        #expect(try move.target.elements(of: Self.key).count == 40)
    }

    /// One key and one element change again before each step, until their shard refuses writes.
    @Test func hotKeyDoesNotBlockTheCopyOfOtherKeys() throws {
        let move = try Move()
        let hot = Array("m0".utf8)
        for number in 0..<2_000 {
            try move.source.run(.write(SetString(key: Array("m\(number)".utf8), value: [1])))
        }
        try move.source.run(.request("SADD ? ?", [Self.key], (0..<40).map { Array("member \($0)".utf8) }))
        let collection = try #require(try move.source.table.rows.collection(of: Self.key))
        let subkey = try #require(try move.source.elements(of: Self.key).first?.subkey)
        move.sender.start()
        let isFinished = move.run {
            let element = ElementChange(collection: collection.id, subkey: subkey)
            if move.sender.replicatedStage != .handingOver {
                move.sender.keysChanged(KeyChanges([KeyChange(key: hot, events: [])], elements: [element]))
            }
            return move.sender.replicatedStage == .finished
        }
        #expect(isFinished)
        #expect(try move.target.table.answer(.count) == .integer(2_001))
        #expect(try move.target.elements(of: Self.key).count == 40)
    }

    @Test(arguments: [false, true]) func aWatchedKeyCountsAsChangedOnlyIfItWasWritten(isCollection: Bool) throws {
        func write(_ number: Int) -> Mutation {
            let items = (0..<40).map { Array("\(number) \($0)".utf8) }
            return isCollection
                ? .request("SADD ? ?", [Self.key], items)
                : .write(SetString(key: Self.key, value: items[0]))
        }
        let (move, watch) = (try Move(), Query.modifiedSlots(keys: [Self.key]))
        var seen: [Outcome] = []
        for number in 0..<30 {
            try move.source.run(write(number))
            seen.append(try move.source.table.answer(watch))
        }
        move.sender.start()
        #expect(move.run { move.sender.replicatedStage == .finished })
        #expect(try move.target.table.answer(watch) == seen.last)
        for number in 30..<60 {
            try move.target.run(write(number))
            #expect(try !seen.contains(move.target.table.answer(watch)))
        }
    }

    /// The receiver's clock is past the expiry times that it received, and the source shard extends them before they are due there.
    @Test func onlyTheSourceShardDecidesExpiryDuringAMove() throws {
        let move = try Move()
        let fields = (0..<40).map { Array("field \($0)".utf8) }
        func expire(at time: Int64) throws {
            try move.source.run(.request("HPEXPIREAT ? \(time) FIELDS \(fields.count) ?", [Self.key], fields))
            try move.source.run(.write(Expire(key: Self.key, .until(time), condition: .always)))
        }
        try move.source.run(.request("HSET ? ?", [Self.key], fields.flatMap { [$0, [1]] }))
        try expire(at: 100)
        move.target.time = 200
        move.sender.start()
        #expect(move.run { move.target.table.rows.allElements.count == 120 })
        let (id, before) = (try #require(try move.source.table.rows.collection(of: Self.key)).id, try move.source.elements(of: Self.key))
        try expire(at: 900)
        let after = try move.source.elements(of: Self.key)
        let changes = (before + after).map { ElementChange(collection: id, subkey: $0.subkey) }
        move.sender.keysChanged(KeyChanges([KeyChange(key: Self.key, events: [])], elements: changes))
        #expect(move.run { move.sender.replicatedStage == .finished })
        #expect(try move.target.elements(of: Self.key) == after)
    }

    /// A log of release 0.2.0 may contain these entries. They used to crash every replica, again at each start.
    @Test func expiryOfAHalfCopiedHashDoesNotTrap() throws {
        let move = try Move()
        let fields = (0..<3).map { Array("field \($0)".utf8) }
        try move.source.run(.request("HSET ? ?", [Self.key], fields.flatMap { [$0, [1]] }))
        try move.source.run(.request("HPEXPIREAT ? 100 FIELDS \(fields.count) ?", [Self.key], fields))
        var header = try #require(try move.source.table.rows.collection(of: Self.key))
        header.count = 1
        let elements = try move.source.elements(of: Self.key).map { TransferredRow.ChangedElement(subkey: $0.subkey, value: $0.value) }
        let rows: [TransferredRow] = [.collection(key: Self.key, header, expiresAt: nil, isNew: true), .elements(key: Self.key, elements)]
        try move.target.run(.transfer(.prepare(attempt: 1, .all)))
        try move.target.run(.transfer(.put(attempt: 1, rows, ignoresExpiry: false)))
        move.target.time = 200
        try move.target.run(.removeExpired(keys: [Self.key]))
        #expect(move.target.table.rows.count == 0)
    }

    /// The collection is small by the time that both keys are read, so it is copied whole under its new name.
    @Test func aRenamedCollectionLeavesNothingUnderItsFormerKey() throws {
        let (move, other) = (try Move(), Array("m2".utf8))
        let members = (0..<15).map { Array("member \($0)".utf8) }
        try move.source.run(.request("SADD ? ?", [Self.key], members))
        let (id, before) = (try #require(try move.source.table.rows.collection(of: Self.key)).id, try move.source.elements(of: Self.key))
        move.sender.start()
        #expect(try move.run { try !move.target.elements(of: Self.key).isEmpty })
        try move.source.run(.request("SREM ? ?", [Self.key], Array(members.dropFirst(2))))
        try move.source.run(.write(RenameKey(key: Self.key, destination: other, replaces: true)))
        try move.source.run(.request("SADD ? ?", [Self.key], [Array("new".utf8)]))
        let changes = before.map { ElementChange(collection: id, subkey: $0.subkey) }
        move.sender.keysChanged(KeyChanges([Self.key, other].map { KeyChange(key: $0, events: []) }, elements: changes))
        let expected = try [Self.key, other].map(move.source.elements)
        #expect(move.run { move.sender.replicatedStage == .finished })
        #expect(try [Self.key, other].map(move.target.elements) == expected)
    }

    @Test func targetShardGetsFunctionLibrariesAsOfHandover() throws {
        func library(_ name: String, _ source: String) -> FunctionLibrary {
            FunctionLibrary(name: Array(name.utf8), source: Array(source.utf8), functions: [])
        }
        let move = try Move()
        try move.source.run(.changeLibraries(.load([library("a", "old"), library("b", "deleted")], .append)))
        move.sender.start()
        #expect(move.run { move.target.table.machine.libraries.all.count == 2 })
        try move.source.run(.changeLibraries(.load([library("a", "new")], .flush)))
        #expect(move.run { move.sender.replicatedStage == .finished })
        #expect(move.target.table.machine.libraries.all == [library("a", "new")])
        let attempt = try #require(move.target.table.machine.transfers.initialTransfer).attempt
        #expect(
            try move.target.run(.transfer(.libraries(attempt: attempt, .load([], .flush)))) == .failed(.transferOutdated), "it comes late")
    }

    /// Clients add more in each step than a step copies, unless the sender holds them back.
    @Test(arguments: [false, true]) func writersThatAreFasterThanTheCopyAreSlowedDown(isOneList: Bool) throws {
        // Steps that grow would outrun this list by themselves.
        let move = try isOneList ? Move(electionTimeout: .zero) : Move()
        var number = 0
        func write() throws {
            number += 1
            guard isOneList else {
                let pairs = (0..<3).map { SetStrings.Pair(key: Array("m\(number).\($0)".utf8), value: Array(repeating: 1, count: 200_000)) }
                try move.source.run(.write(SetStrings(pairs: pairs)))
                return move.sender.keysChanged(KeyChanges(pairs.map { KeyChange(key: $0.key, events: []) }))
            }
            try move.source.run(.request("RPUSH ? ?", [Self.key], Array(repeating: [1], count: 20)))
            let id = try #require(try move.source.table.rows.collection(of: Self.key)).id
            let last = move.source.table.rows.elements(in: ElementRange(from: [1], to: [2], isReversed: true), of: id, limit: 20)
            let changes = last.map { ElementChange(collection: id, subkey: $0.subkey) }
            move.sender.keysChanged(KeyChanges([KeyChange(key: Self.key, events: [])], elements: changes))
        }
        try write()
        move.sender.start()
        let isFinished = try move.run(steps: 3_000) {
            if !move.sender.delaysClientWrites, move.source.table.machine.transfers.serves(Self.key) { try write() }
            return move.sender.replicatedStage == .finished
        }
        #expect(isFinished)
        let count = try move.target.table.rows.collection(of: Self.key)?.count ?? move.target.table.rows.count
        #expect(Int(count) == number * (isOneList ? 20 : 3))
    }

    @Test func absentKeyKeepsItsWatchVersionAcrossMove() throws {
        let move = try Move()
        let keys = [Self.key, Array("mn".utf8)]
        try move.source.run(.watchAbsent(keys: keys))
        try move.source.run(.write(Increment(key: keys[1], by: 1)))
        try move.source.run(.write(DeleteKeys(keys: [keys[1]])))
        let seen = try move.source.table.answer(.modifiedSlots(keys: keys))
        try #require(seen != .integers([0, 0]))
        move.sender.start()
        #expect(move.run { move.sender.replicatedStage == .finished })
        #expect(try move.target.table.answer(.modifiedSlots(keys: keys)) == seen)
    }

    /// Copying the keys takes longer than writes may wait, and the writes that get through change them all again.
    @Test func handoverFinishesEvenIfAllKeysChangeBetweenWritePauses() throws {
        let move = try Move()
        // Steps do not grow on such a link.
        move.bytesPerMillisecond = 1_000
        let pairs = (0..<30).map { SetStrings.Pair(key: Array("m\($0)".utf8), value: Array(repeating: 1, count: 140_000)) }
        try move.source.run(.write(SetStrings(pairs: pairs)))
        move.sender.start()
        let isFinished = move.run {
            move.now = move.now + .milliseconds(100)
            if move.sender.hasClientWriteDelayExpired { move.sender.endClientWriteDelay() }
            if !move.sender.delaysClientWrites, move.source.table.machine.transfers.serves(Self.key) {
                move.sender.keysChanged(KeyChanges(pairs.map { KeyChange(key: $0.key, events: []) }))
            }
            return move.sender.replicatedStage == .finished
        }
        #expect(isFinished)
        #expect(move.target.table.rows.count == 30)
    }

    /// The keys have changed before the scan reaches them. Writers add almost nothing, so neither they nor readers have to wait.
    @Test func hotCollectionsAreCopiedBeforeTheHandOver() throws {
        let move = try Move()
        let keys = (0..<20).map { Array("m\($0)".utf8) }
        for key in keys {
            try move.source.run(.request("RPUSH ? ?", [key], Array(repeating: [1], count: 100)))
        }
        move.sender.start()
        var hasHeld = false
        let isHandedOver = move.run(steps: 2_000) {
            move.now = move.now + .milliseconds(100)
            hasHeld = hasHeld || move.sender.delaysClientWrites
            move.sender.keysChanged(KeyChanges(keys.map { KeyChange(key: $0, events: []) }))
            return move.sender.replicatedStage == .handingOver
        }
        try #require(isHandedOver && !hasHeld)
        for key in keys {
            let list = try #require(try move.target.table.rows.collection(of: key))
            #expect(move.target.table.rows.elements(in: ElementRange(from: [0], to: [255]), of: list.id, limit: 1_000).count == 100)
        }
    }

    /// Each step would carry one of these values otherwise. Over a slow link it has to, or heartbeats would wait.
    @Test(arguments: [(100_000, 5...20), (2_000, 100...105)] as [(Int64, ClosedRange<UInt64>)])
    func copyBatchesGrowWhileClientsWaitUnlessTheLinkIsSlow(bytesPerMillisecond: Int64, steps: ClosedRange<UInt64>) throws {
        let move = try Move()
        move.bytesPerMillisecond = bytesPerMillisecond
        let pairs = (0..<100).map { SetStrings.Pair(key: Array("m\($0)".utf8), value: Array(repeating: 1, count: 200_000)) }
        try move.source.run(.write(SetStrings(pairs: pairs)))
        move.sender.start()
        try #require(move.run { move.target.table.rows.count == 100 })
        move.sender.keysChanged(KeyChanges(pairs.map { KeyChange(key: $0.key, events: []) }))
        let before = move.target.table.appliedUpTo
        try #require(move.run { move.sender.replicatedStage == .finished })
        #expect(steps.contains(move.target.table.appliedUpTo - before))
    }

    /// Short elements never fill a step's bytes.
    @Test(arguments: [(100_000, 30...45), (nil, 55...70), (1, 200...210)] as [(Int64?, ClosedRange<UInt64>)])
    func batchesOfShortElementsGrowUnlessTheLinkIsSlow(bytesPerMillisecond: Int64?, steps: ClosedRange<UInt64>) throws {
        let move = try Move()
        move.bytesPerMillisecond = bytesPerMillisecond
        try move.source.run(.request("RPUSH ? ?", [Self.key], Array(repeating: [1], count: 2_000)))
        move.sender.start()
        try #require(move.run { move.sender.replicatedStage == .finished })
        #expect(steps.contains(move.target.table.appliedUpTo))
        #expect(move.target.table.rows.allElements.count == 2_000)
    }

    @Test func copyBatchesGrowAfterLatencyToTheReceiverRises() throws {
        let move = try Move()
        try move.source.run(.request("RPUSH ? ?", [Self.key], Array(repeating: [1], count: 2_000)))
        move.sender.start()
        try #require(move.run { move.target.table.rows.allElements.count > 0 })
        move.bytesPerMillisecond = 100_000
        try #require(move.run { move.sender.replicatedStage == .finished })
        #expect(move.target.table.appliedUpTo < 70)
        #expect(move.target.table.rows.allElements.count == 2_000)
    }

    /// The collection is replaced while each step is sent, unless writes are delayed.
    @Test func handoverFinishesEvenIfCollectionIsRepeatedlyReplaced() throws {
        let move = try Move()
        var last: UInt8 = 0
        func replace() throws {
            last &+= 1
            try move.source.run(.write(DeleteKeys(keys: [Self.key])))
            try move.source.run(.request("RPUSH ? ?", [Self.key], Array(repeating: [last], count: 12)))
            move.sender.keysChanged(KeyChanges([KeyChange(key: Self.key, events: [])]))
        }
        try replace()
        move.sender.start()
        var seen: UInt64 = 0
        let isFinished = try move.run {
            let isSent = move.target.table.appliedUpTo > seen
            seen = move.target.table.appliedUpTo
            if isSent, !move.sender.delaysClientWrites, move.source.table.machine.transfers.serves(Self.key) { try replace() }
            return move.sender.replicatedStage == .finished
        }
        #expect(isFinished)
        let list = try #require(try move.target.table.rows.collection(of: Self.key))
        let elements = move.target.table.rows.elements(in: ElementRange(from: [0], to: [255]), of: list.id, limit: 1_000)
        #expect(elements.map(\.value) == Array(repeating: [last], count: 12))
    }

    @Test func severalCollectionsShareOneCopyBatch() throws {
        let move = try Move(elementsPerBatch: 4_096)
        let keys = (0..<64).map { Array("m\($0)".utf8) }
        for key in keys {
            try move.source.run(.request("RPUSH ? ?", [key], Array(repeating: [1], count: 300)))
        }
        move.sender.start()
        try #require(move.run { move.sender.replicatedStage == .finished })
        #expect(move.target.table.appliedUpTo < 40)
        for key in keys {
            let list = try #require(try move.target.table.rows.collection(of: key))
            #expect(move.target.table.rows.elements(in: ElementRange(from: [0], to: [255]), of: list.id, limit: 1_000).count == 300)
        }
    }

    /// The changes alone would take 500 steps.
    @Test func listIsRecopiedWholeIfChangesOutnumberElements() throws {
        let move = try Move()
        func push(_ value: UInt8) throws {
            try move.source.run(.request("RPUSH ? ?", [Self.key], Array(repeating: [value], count: 30)))
        }
        try push(1)
        move.sender.start()
        try #require(move.run { move.target.table.rows.count == 1 })
        try push(2)
        try move.source.run(.request("LTRIM ? -30 -1", [Self.key]))
        let id = try #require(try move.source.table.rows.collection(of: Self.key)).id
        let passed = (0..<5_000).map { ElementChange(collection: id, subkey: [0, UInt8($0 / 256), UInt8($0 % 256)]) }
        move.sender.keysChanged(KeyChanges([KeyChange(key: Self.key, events: [])], elements: passed))
        try #require(move.run(steps: 50) { move.sender.replicatedStage == .finished })
        let list = try #require(try move.target.table.rows.collection(of: Self.key))
        let elements = move.target.table.rows.elements(in: ElementRange(from: [0], to: [255]), of: list.id, limit: 1_000)
        #expect(elements.map(\.value) == Array(repeating: [2], count: 30))
    }

    /// 50 elements are copied during each write delay, and 100 more are pushed after it.
    @Test(arguments: [true, false]) func handoverFinishesThoughListGrowsFasterThanCopy(isCapped: Bool) throws {
        // No step is quick enough to grow.
        let move = try Move(electionTimeout: .zero)
        var last: UInt8 = 0
        func subkeys() throws -> Set<ElementChange> {
            guard let id = try move.source.table.rows.collection(of: Self.key)?.id else { return [] }
            let elements = move.source.table.rows.elements(in: ElementRange(from: [0], to: [255]), of: id, limit: .max)
            return Set(elements.map { ElementChange(collection: id, subkey: $0.subkey) })
        }
        func write() throws {
            let before = try subkeys()
            last &+= 1
            try move.source.run(.request("RPUSH ? ?", [Self.key], Array(repeating: [last], count: 100)))
            if isCapped { try move.source.run(.request("LTRIM ? -300 -1", [Self.key])) }
            let changes = try subkeys().symmetricDifference(before).sorted { $0.subkey.lexicographicallyPrecedes($1.subkey) }
            move.sender.keysChanged(KeyChanges([KeyChange(key: Self.key, events: [])], elements: changes))
        }
        try write()
        move.sender.start()
        let isFinished = try move.run {
            move.now = move.now + .milliseconds(100)
            if move.sender.hasClientWriteDelayExpired { move.sender.endClientWriteDelay() }
            if !move.sender.delaysClientWrites, move.source.table.machine.transfers.serves(Self.key) { try write() }
            return move.sender.replicatedStage == .finished
        }
        #expect(isFinished)
        let list = try #require(try move.target.table.rows.collection(of: Self.key))
        let elements = move.target.table.rows.elements(in: ElementRange(from: [0], to: [255]), of: list.id, limit: .max)
        #expect(elements.map(\.value) == ((isCapped ? last - 2 : 1)...last).flatMap { Array(repeating: [$0], count: 100) })
    }

    /// A new long command starts whenever the leader allows it.
    @Test func backToBackLongCommandsDoNotBlockHandover() throws {
        let move = try Move()
        try move.source.run(.write(SetString(key: Self.key, value: [1])))
        move.isLockedUnlessHeld = true
        move.sender.start()
        #expect(move.run { move.sender.delaysClientWrites })
        #expect(move.now > Instant.zero + .milliseconds(10_000), "one long command is no reason to hold writes back")
        #expect(move.run { move.sender.replicatedStage == .finished } && !move.sender.delaysClientWrites)
    }

    @Test func movePausesWritesSoonerAfterALongCommandEnds() throws {
        let move = try Move()
        try move.source.run(.write(SetString(key: Self.key, value: [1])))
        move.isLockedUnlessHeld = true
        move.sender.start()
        #expect(move.run { move.now > Instant.zero + .milliseconds(1_000) })
        move.sender.longCommandHasEnded()
        #expect(move.run { move.sender.delaysClientWrites } && move.now < Instant.zero + .milliseconds(5_000))
    }

    /// Whenever the leader takes new locks, a transaction holds some for three seconds.
    @Test func slowTransactionsDoNotBlockHandover() throws {
        let move = try Move()
        move.sender.start()
        let hasFinished = move.run {
            if !move.sender.refusesLocksOnMovingKeys { move.transactionsEndAt = move.now + .milliseconds(3_000) }
            return move.sender.replicatedStage == .finished
        }
        #expect(hasFinished && !move.sender.refusesLocksOnMovingKeys)
    }

    @Test func moveStopsRefusingLocksIfOnlyALongCommandBlocksHandover() throws {
        let move = try Move()
        move.isLockedUnlessHeld = true
        move.sender.start()
        #expect(move.run { move.sender.refusesLocksOnMovingKeys })
        #expect(move.run { !move.sender.refusesLocksOnMovingKeys } && move.now <= Instant.zero + .milliseconds(1_000))
    }

    /// The receiver was restored from a backup, for example.
    @Test func moveIsRefusedIfTheReceiverAlreadyServesTheKeys() throws {
        let move = try Move()
        let other = KeyBounds(lower: Self.key, upper: nil)
        try move.target.run(.transfer(.prepare(attempt: 1, other)))
        try move.target.run(.transfer(.open(attempt: 1, time: 0, sourceSlotCount: 0)))
        try move.source.run(.write(SetString(key: Self.key, value: [1])))
        move.sender.start()
        #expect(move.run { move.sender.reasonKeysCannotMove == .shardNotEmpty })
        #expect(move.isIdle)
        #expect(try move.source.table.answer(.get(key: Self.key)) == .value([1]))
    }

    @Test func missingScannedKeyTriggersADamageCheckBeforeHandover() throws {
        let move = try Move()
        try move.source.run(.request("SET m 1"))
        let notFound = try ShardTable().table.answer(.movingRows(keys: [Self.key]))
        move.distort = { $0 == .movingRows(keys: [Self.key]) ? notFound : $1 }
        move.sender.start()
        #expect(move.run { !move.checked.isEmpty })
        #expect(move.checked == [.scannedKeysNotFound([Self.key], after: 0, count: 1024)])
        #expect(move.sender.replicatedStage == .copying)
    }

    @Test(arguments: [1, 45], [false, true]) func onlyACollectionWithMissingElementsTriggersADamageCheck(count: Int, isDamaged: Bool) throws
    {
        let move = try Move()
        try move.source.run(.request("RPUSH ? ?", [Self.key], (1...count).map { [UInt8($0)] }))
        move.distort = { _, outcome in
            guard isDamaged, case .transaction(let parts?) = outcome, case .values(let found)? = parts.first, found.last == [UInt8(count)]
            else { return outcome }
            return .transaction([.values(found.dropLast(2))])
        }
        move.sender.start()
        #expect(move.run { move.sender.replicatedStage == .handingOver })
        #expect(move.checked == (isDamaged ? [.collectionElements(of: Self.key)] : []))
    }

    @Test func failedElementReadIsNotMistakenForAnEmptyCollection() throws {
        let move = try Move()
        try move.source.run(.request("SADD m a"))
        move.distort = { if case .transaction = $0 { .transaction([.failed(.answersTooLarge)]) } else { $1 } }
        move.sender.start()
        #expect(!move.run(steps: 100) { move.sender.replicatedStage == .handingOver })
    }
}
