import DecreeClient
import DecreeRESP
import DecreeRows

/// Postpones the expiry of the keys in an `ExpiryList` shortly before they expire (see `HeldExpiryTimes`), and detects if it was too late.
final class ExpiryWatch {
    private static let reviewInterval: Duration = .seconds(10)

    let list: ExpiryList
    private let target: ImportTarget
    private var reviewAt: ContinuousClock.Instant = .now
    private var nodeClockLeadMilliseconds: Int64 = 0

    private var now: Int64 { ValueComparison.now + nodeClockLeadMilliseconds }

    init(_ list: ExpiryList, _ target: ImportTarget) throws {
        self.list = list
        self.target = target
        try readNodeClock()
    }

    private func readNodeClock() throws {
        let seconds = try target.ask([[Bytes(word: "TIME")]], in: .first)[0].items.first?.bulk?.integer
        if let seconds, 0..<1 << 40 ~= seconds { nodeClockLeadMilliseconds = seconds * 1000 - ValueComparison.now }
    }

    /// Records the TTLs of requests that are about to be sent, and may rewrite them.
    func recordExpiry(_ requests: inout [ImportRequest], of writer: ImportWriter) throws {
        let now = now
        for index in requests.indices {
            let keys = requests[index].storedKeys
            list.recordExpiry(&requests[index].words, keys: keys, at: now)
        }
        try list.save()
        guard !list.hasAllHeldKeys, writer.state.listsAllHeldKeys == true else { return }
        writer.state.listsAllHeldKeys = false
        try writer.save()
    }

    /// Returns whether a key may have expired in the cluster. If so, records the writer's position as the start of an `ExpiryRepair`. Call
    /// this before that position advances.
    @discardableResult func checkForExpiredKeys(of writer: ImportWriter) throws -> Bool {
        guard list.mayHaveExpiredKeys(at: now) else { return false }
        let offset = writer.state.done.part < ChangeFollower.firstPart ? 0 : writer.state.done.offset
        writer.state.repair = writer.state.repair ?? ImportState.Repair(offset: offset, database: writer.state.database)
        writer.state.repair?.lapseCount += 1
        try writer.save()
        return true
    }

    /// Postpones the expiry of the keys that are about to expire. Call this only while no request is in flight.
    func postponeDueExpiries(for writer: ImportWriter) throws {
        guard try checkForExpiredKeys(of: writer) || reviewAt <= .now else { return }
        try readNodeClock()
        try ImportTarget.forEachPage(of: list.keysToCheck(at: now)) { names, database in
            try postponeDueExpiries(names, in: database, writer)
        }
        list.recomputeFirstExpiry()
        try list.save()
        reviewAt = .now + Self.reviewInterval
    }

    private func postponeDueExpiries(_ names: [Bytes], in database: Database, _ writer: ImportWriter) throws {
        var times: [Int64] = try target.retrying { _ in
            try target.attempt(names.map { [Bytes(word: "PEXPIRETIME"), $0] }, in: database).map { reply in
                guard case .integer(let time) = reply else { throw QueryError("PEXPIRETIME is answered with \(reply)", .answer(nil)) }
                return time
            }
        }
        let now = now
        var requests: [ImportRequest] = []
        for (index, name) in names.enumerated() {
            guard let held = list.holdExpiry(database.stored(name), expiringAt: times[index], at: now) else { continue }
            times[index] = held
            let words = [Bytes(word: "PEXPIREAT"), name, Bytes(word: held)]
            requests.append(ImportRequest(position: .idempotent, database: database, words: words, key: name))
        }
        try list.save()
        try writer.write(requests)
        try checkForExpiredKeys(of: writer)
        for (name, time) in zip(names, times) { list.updateEntry(database.stored(name), expiringAt: time, at: now) }
    }
}
