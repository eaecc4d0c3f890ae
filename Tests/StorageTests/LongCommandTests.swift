import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Testing

@Suite struct LongCommandTests {
    private func apply(_ entry: SlottedEntry, to replica: OpenReplica, of replicas: Replicas) {
        replica.ledger.commit(LedgerWrite(number: entry.slot.rawValue, entries: [entry], chosenUpTo: entry.slot))
        replica.table.apply([entry])
        for _ in 1...3 { replicas.executor.runDelayed() }
    }

    private func slotted(_ command: SessionCommand, at slot: UInt64) -> SlottedEntry {
        SlottedEntry(slot: Slot(slot), entry: Entry(ballot: ballot(1), stamp: Stamp(rawValue: slot), content: .command(command.bytes)))
    }

    @Test func longCommandResumesAfterACrashAtAnyStep() throws {
        var replicas = Replicas()
        var replica = try replicas.open()
        let elements = (0..<40).map { bytes("\($0)") }
        let copy = SessionCommand(
            session: session, sequence: 3, answeredBelow: 3, mutation: .request("COPY list copy"), time: 30, answerBytesMax: 1000,
            workMax: 60)
        for entry in [opening, entry(2, .request("RPUSH list ?", elements)), slotted(copy, at: 3)] {
            apply(entry, to: replica, of: replicas)
        }
        var slot: UInt64 = 3
        while slot < 100, try shell(replicas.tablePath(), "SELECT slot, state FROM deferred_commands") == "3|running" {
            let next = try replicas.crashed()
            replica.close()
            (replicas, replica, slot) = (next, try next.open(), slot + 1)
            let step = SessionCommand(session: .none, sequence: 0, answeredBelow: 0, mutation: .step(workMax: 60))
            apply(slotted(step, at: slot), to: replica, of: replicas)
        }
        replica.close()
        #expect(slot > 5)
        let copied = try shell(replicas.tablePath(), "SELECT group_concat(value) FROM lists WHERE key = 'copy'")
        #expect(copied == (0..<40).map { "\($0)" }.joined(separator: ","))
    }

    /// Two batches are written while the reader's thread is busy.
    @Test func longReadsAmongWritesShareAViewAndEachSeesItsOwnSlot() throws {
        let (replicas, recorder, reader) = (Replicas(), Recorder(), InlineExecutor())
        let replica = try replicas.open(recorder, reader: reader)
        let elements = (0..<70).map { bytes("\($0)") }
        for entry in [opening, entry(2, .request("RPUSH list ?", Array(elements[..<40])))] { apply(entry, to: replica, of: replicas) }
        let read = Mutation.transaction(.init(conditions: [], commands: [.query(.request("LRANGE list 0 -1"))]))
        try reader.hold {
            for index in 40..<70 {
                let slot = UInt64(2 * index - 76)
                let command = SessionCommand(
                    session: session, sequence: slot, answeredBelow: slot, mutation: read, answerBytesMax: 10_000, workMax: 10)
                let entries = [entry(slot - 1, .request("RPUSH list \(index)")), slotted(command, at: slot)]
                replica.ledger.commit(LedgerWrite(number: slot, entries: entries, chosenUpTo: Slot(slot)))
                replica.table.apply(entries)
                if index % 10 == 9 { for _ in 1...3 { replicas.executor.runDelayed() } }
            }
        }
        #expect(recorder.seen.longAnswers == (40..<70).map { .transaction([.values(Array(elements[...$0]))]) })
        replica.close()
    }

    @Test func shortReadOvertakesManyLongReadsBetweenWrites() throws {
        var replicas = Replicas()
        replicas.limits.elementsReadBeforeYield = 8
        let (recorder, reader) = (Recorder(), InlineExecutor())
        let replica = try replicas.open(recorder, reader: reader)
        let elements = (0..<130).map { bytes("\($0)") }
        for entry in [opening, entry(2, .request("RPUSH list ?", Array(elements[..<100])))] { apply(entry, to: replica, of: replicas) }
        try reader.hold {
            for index in 100..<130 {
                let push = entry(UInt64(index - 97), .request("RPUSH list \(index)"))
                replica.ledger.commit(LedgerWrite(number: push.slot.rawValue, entries: [push], chosenUpTo: push.slot))
                replica.table.apply([push])
                replica.table.read([.request("LRANGE list 0 -1")])
                if index == 100 { replica.table.readOnSeparateThread(.request("LRANGE list 0 -1"), at: ReadTime()) }
                if index % 10 == 9 { for _ in 1...3 { replicas.executor.runDelayed() } }
            }
            replica.table.read([.request("LLEN list")])
            #expect(recorder.lastAnswer == .integer(130))
        }
        #expect(recorder.seen.longAnswers == [.values(Array(elements[...100]))])
        replica.close()
    }

    /// A split matches its answers with the changes that the table reports, so they must not come late.
    @Test func longReadMovesOffTableThreadOnlyForClientRequests() throws {
        var replicas = Replicas()
        replicas.limits.elementsReadBeforeYield = 1
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        let elements = (0..<40).map { bytes("\($0)") }
        for entry in [opening, entry(2, .request("RPUSH list ?", elements))] { apply(entry, to: replica, of: replicas) }
        replica.table.read([.request("LRANGE list 0 -1")])
        replica.table.readOnSeparateThread(.request("LRANGE list 0 -1"), at: ReadTime())
        #expect(recorder.lastAnswer == .failed(.takesLong) && recorder.seen.longAnswers == [.values(elements)])
        let page = Query.elements(of: 1, ElementRange(from: [0], to: [255]), limit: 100)
        replica.table.read([.transaction(Transaction(conditions: [], commands: [.query(page)]))])
        #expect(recorder.lastAnswer != .failed(.takesLong) && recorder.seen.longAnswers.count == 1)
        replica.close()
    }

    @Test(arguments: ["MGET", "EXISTS"]) func readOfManyKeysMovesOffTheTableThread(command: String) throws {
        var replicas = Replicas()
        replicas.limits.elementsReadBeforeYield = 10
        let recorder = Recorder()
        // A table that never had rows needs no file.
        let first = try replicas.open()
        first.ledger.commit(LedgerWrite(number: 1, entries: log(through: 2), chosenUpTo: Slot(2)))
        first.table.apply(log(through: 2))
        first.close()
        let replica = try replicas.open(recorder)
        replica.table.read([.request(command + " a b c")])
        #expect(recorder.lastAnswer != .failed(.takesLong))
        replica.table.read([.request(command + " ?", (0..<40).map { bytes("key\($0)") })])
        #expect(recorder.lastAnswer == .failed(.takesLong))
        replica.close()
    }

    @Test func longValuesAreDeletedWithTheirElements() throws {
        let (replicas, recorder) = (Replicas(), Recorder())
        let replica = try replicas.open(recorder)
        let long = bytes(String(repeating: "x", count: 2000))
        apply(opening, to: replica, of: replicas)
        let edits: [(Mutation, longCount: Int)] = [
            (.request("HSET hash a ? b ? c ? d ?", [long], [long], [long], [long]), 4), (.request("HSET hash a short"), 3),
            (.request("HSET hash b ?", [long + long]), 3), (.request("HDEL hash c"), 2), (.request("DEL hash"), 0),
        ]
        for (index, (mutation, longCount)) in edits.enumerated() {
            apply(entry(UInt64(index + 2), mutation), to: replica, of: replicas)
            #expect(try shell(replicas.tablePath(), "SELECT count(*) FROM long_values") == "\(longCount)")
            if index == 3 { #expect(try shell(replicas.tablePath(), "SELECT length(value) FROM hashes ORDER BY field") == "5\n4000\n2000") }
        }
        #expect(recorder.seen.failures.isEmpty)
        replica.close()
    }
}
