import DecreeClient
import DecreeRESP
import DecreeRows
import DecreeSharding

/// Shifts held expiry times back to their true values (see `HeldExpiryTimes`). Its scripts change only times that are still held, so it is
/// idempotent, and applications may write meanwhile. Plain reads, which are far cheaper, first find the keys that need a script.
struct HeldExpiryRelease {
    let target: ImportTarget
    let band: Range<Int64>
    /// The other imports whose keys still have held (postponed) expiry times in the same band.
    let otherImports: [ImportClaims.Claim]
    let includesFields: Bool

    private static let keysPerScriptMax: Int = 250
    /// The most bytes of strings per script call, since the script's log entry has a hash of each string that it uses.
    private static let bytesPerScriptMax: Int64 = 1 << 20
    private var releasedTimeExpression: String {
        """
        local function released(time)
          if time >= \(band.lowerBound) and time < \(band.upperBound) then
            return string.format('%.0f', time - \(band.lowerBound))
          end
        end

        """
    }
    private static let releaseKeysScript: String = """
        for _, key in ipairs(KEYS) do
          local time = released(redis.call('PEXPIRETIME', key))
          if time then redis.call('PEXPIREAT', key, time) end
        end
        """
    /// A script that restores the true expiry times of the fields in one `HSCAN` page. It takes a cursor, and returns the next one.
    private static let releaseFieldsScript: String = """
        if redis.call('TYPE', KEYS[1]).ok ~= 'hash' then return '0' end
        local page = redis.call('HSCAN', KEYS[1], ARGV[1], 'COUNT', 200, 'NOVALUES')
        for _, field in ipairs(page[2]) do
          local time = released(redis.call('HPEXPIRETIME', KEYS[1], 'FIELDS', 1, field)[1])
          if time then redis.call('HPEXPIREAT', KEYS[1], time, 'FIELDS', 1, field) end
        end
        return page[1]
        """

    /// Restores the true expiry times of the keys in `list`. If `list` is nil, scans all keys instead.
    func run(_ list: ExpiryList?, progress: (_ keyCount: Int) -> Void) throws {
        var keyCount = 0
        func releaseKeys(_ keys: [Bytes], in database: Database) throws {
            let times = try target.ask(keys.map { [Bytes(word: "PEXPIRETIME"), $0] }, in: database)
            try release(zip(keys, times).filter { isHeld($0.1) }.map(\.0), in: database)
            keyCount += keys.count
            progress(keyCount)
        }
        if let list {
            try ImportTarget.forEachPage(of: list.heldKeys, releaseKeys)
            return try ImportTarget.forEachPage(of: list.keysWithHeldFields, releaseFields)
        }
        for (database, _) in try target.keyCountsByDatabase() {
            try target.forEachPageOfKeys(in: database) { try releaseKeys($0.filter(belongsToThisImport), in: database) }
            guard includesFields else { continue }
            try target.forEachPageOfKeys(in: database, type: "hash") { try releaseFields($0.filter(belongsToThisImport), in: database) }
        }
    }

    private func releaseFields(_ keys: [Bytes], in database: Database) throws {
        var cursors: [(key: Bytes, cursor: Bytes)] = try hashesThatMayHoldFields(keys, in: database).map { ($0, Bytes(word: 0)) }
        while !cursors.isEmpty {
            let replies = try run(Self.releaseFieldsScript, in: database) { cursors.map { [Bytes(word: 1), $0.key, $0.cursor] } }
            cursors = zip(cursors, replies).map { ($0.key, $1.bulk ?? Bytes(word: 0)) }.filter { $0.cursor != Bytes(word: 0) }
        }
    }

    private func belongsToThisImport(_ key: Bytes) -> Bool { !otherImports.contains { $0.ownsKey(key) } }

    /// Whether an expiry time lies in this import's band of held times. True for an error reply, so that the script checks the key.
    private func isHeld(_ time: Reply) -> Bool { if case .integer(let time) = time { band ~= time } else { true } }

    /// Returns the hashes whose fields may have held expiry times. A hash is ruled out only if it fits in one `HSCAN` page.
    private func hashesThatMayHoldFields(_ keys: [Bytes], in database: Database) throws -> [Bytes] {
        let options = ["0", "COUNT", "200", "NOVALUES"].map(Bytes.init(word:))
        let pages = try target.ask(keys.map { [Bytes(word: "HSCAN"), $0] + options }, in: database)
        var large: [Bytes] = []
        var questions: [[Bytes]] = []
        for (key, page) in zip(keys, pages) {
            let fields = page.items.last?.items.compactMap(\.bulk) ?? []
            if page.items.first?.bulk != Bytes(word: 0) {
                large.append(key)
            } else if !fields.isEmpty {
                questions.append([Bytes(word: "HPEXPIRETIME"), key, Bytes(word: "FIELDS"), Bytes(word: fields.count)] + fields)
            }
        }
        let times = try target.ask(questions, in: database)
        return large + zip(questions, times).filter { $0.1.errorText != nil || $0.1.items.contains(where: isHeld) }.map { $0.0[1] }
    }

    private func release(_ keys: [Bytes], in database: Database) throws {
        let lengths = try target.ask(keys.map { [Bytes(word: "STRLEN"), $0] }, in: database)
        _ = try run(Self.releaseKeysScript, in: database) {
            Dictionary(grouping: zip(keys, lengths)) { target.cluster.ordinal(owning: database.stored($0.0)) }.values
                .flatMap(Self.batches).map { [Bytes(word: $0.count)] + $0 }
        }
    }

    private static func batches(of keys: [(Bytes, Reply)]) -> [[Bytes]] {
        var batches: [[Bytes]] = []
        var byteCount: Int64 = 0
        for (key, length) in keys {
            if batches.last.map({ $0.count >= keysPerScriptMax || byteCount >= bytesPerScriptMax }) ?? true {
                batches.append([])
                byteCount = 0
            }
            batches[batches.count - 1].append(key)
            if case .integer(let length) = length { byteCount += length }
        }
        return batches
    }

    /// Runs a script. `calls` is evaluated again for each attempt, since the shards may have changed.
    private func run(_ script: String, in database: Database, calls: () -> [[Bytes]]) throws -> [Reply] {
        try target.retrying { _ in
            let replies: [Reply] = try target.attempt(
                calls().map { [Bytes(word: "EVAL"), Bytes(word: releasedTimeExpression + script)] + $0 }, in: database)
            if let error = replies.lazy.compactMap(\.errorText).first { throw QueryError(reply: error) }
            return replies
        }
    }
}
