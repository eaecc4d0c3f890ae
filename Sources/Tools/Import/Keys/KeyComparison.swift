import DecreeClient
import DecreeClusterFile
import DecreeRDB
import DecreeRESP
package import DecreeRows
import DecreeSharding

/// Determines the actions that would give keys of a running cluster their saved values. It changes nothing.
package struct KeyComparison {
    /// A key's wanted state. `digest` is nil if the key has to be absent.
    private typealias WantedState = (key: Key, digest: ValueDigest?, expiresAt: Int64?)

    /// The most keys and bytes that are fetched from the cluster in one batch.
    private static let batchSizeMax = (keys: 250, bytes: 4 << 20)

    private let target: ImportTarget
    private let limits: ImportLimits
    private let restoresOnlyMissing: Bool
    private var actions: [Key: KeyPlan.Action] = [:]
    private var batch: [WantedState] = []
    private var byteCount = 0
    private var progress = ThrottledProgressLine()

    package init(with target: ImportTarget, restoresOnlyMissing: Bool = false) {
        self.target = target
        self.restoresOnlyMissing = restoresOnlyMissing
        limits = ImportLimits(target, isMerging: true)
    }

    /// Adds a key to compare. Returns false if there is no value, or all of it has expired. Throws if the cluster would refuse it.
    package mutating func add(_ value: SavedValue?) throws -> Bool {
        guard let value, case let digest = try validatedDigest(value), !digest.isEmpty else { return false }
        byteCount += digest.byteCount
        try add((value.key, digest, value.expiresAt))
        return true
    }

    package mutating func add(absent key: Key) throws { try add((key, nil, nil)) }

    package mutating func finish() throws -> [Key: KeyPlan.Action] {
        try compareBatch()
        return exchange(&actions, with: [:])
    }

    private mutating func add(_ summary: WantedState) throws {
        batch.append(summary)
        guard batch.count >= Self.batchSizeMax.keys || byteCount >= Self.batchSizeMax.bytes else { return }
        try compareBatch()
        progress.print("has compared \(counted(actions.count, "key"))")
    }

    private func validatedDigest(_ value: SavedValue) throws -> ValueDigest {
        var digest = ValueDigest()
        do {
            try limits.check(stored: value.key)
            try value.forEachChunk {
                try limits.check($0)
                digest.add($0)
            }
        } catch let refusal as RequestError {
            throw ExitFailure.configuration("the cluster can't take \(KeyPlan.text(of: value.key)): \(refusal.text). Nothing has changed")
        }
        return digest
    }

    private mutating func compareBatch() throws {
        byteCount = 0
        for (database, summaries) in Dictionary(grouping: exchange(&batch, with: []), by: { Database(of: $0.key) }) {
            func ask(_ command: String, of all: [WantedState]) throws -> [(WantedState, Reply)] {
                all.isEmpty
                    ? [] : Array(zip(all, try target.ask(all.map { [Bytes(word: command), Database.name(of: $0.key)] }, in: database)))
            }
            var withSameTTL: [WantedState] = []
            for (summary, reply) in try ask("PEXPIRETIME", of: summaries) {
                guard case .integer(let time) = reply else { throw ExitFailure.unavailable("PEXPIRETIME is answered with \(reply)") }
                guard summary.digest != nil else {
                    actions[summary.key] = time == -2 ? .keep : .delete
                    continue
                }
                actions[summary.key] = time == -2 ? .create : restoresOnlyMissing ? .keep : .overwrite
                if time == summary.expiresAt ?? -1, !restoresOnlyMissing { withSameTTL.append(summary) }
            }
            // A value that is too large for `DUMP` counts as different.
            for case (let summary, .bulk(let payload)) in try ask("DUMP", of: withSameTTL) {
                var digest = ValueDigest()
                _ = try DumpPayload.read(payload, bytesMax: payload.count) { digest.add($0) }
                if digest == summary.digest { actions[summary.key] = .keep }
            }
        }
    }
}
