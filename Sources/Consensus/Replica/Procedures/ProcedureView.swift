package import Commands
import Rows
import ShardState

/// One state of a shard, as one run of a procedure sees it: the table, and over it the effects of the procedures before.
///
/// The table goes on applying while the procedure runs. So each read also fetches the rows that its answer has to fit, in the same query. If
/// one has changed, the run gets no more answers.
final class ProcedureView: ProcedureRows {
    enum Failure {
        /// Another command has changed a row that the procedure has read.
        case conflict
        /// The procedure reads too much to check it at each read.
        case needsExclusiveRun
        /// A deferred command or a transaction across shards uses one of these keys.
        case locked([Key])
        /// That transaction's decision is overdue.
        case undecided
        /// Another shard has one of these keys.
        case moved([[UInt8]])
        /// This replica does not lead any more, or can't read its table.
        case unavailable
    }

    /// A run that has read more rows than this, and needs another, has to be exclusive.
    private static let checkedRowsMax = 64

    /// The leader holds other writes back.
    let isExclusive: Bool
    /// Other writes may come between its reads.
    private var checksRows: Bool
    let featureLevel: UInt16
    private(set) var preconditions: Preconditions
    private(set) var failure: Failure?
    /// Whether a row came from effects that were not applied.
    private(set) var usesUnapplied = false

    private let unapplied: () -> UnappliedEffects
    private let table: (Query, @escaping (Outcome?) -> Void) -> Void
    private var found: [(key: [UInt8], row: FoundRow?)] = []
    /// By the collection's number.
    private var collections: [UInt64: (key: [UInt8], row: FoundRow)] = [:]
    /// Ends the call that is under way without an answer.
    private var abort: (() -> Void)?
    /// Repeats a call that waits until earlier effects are applied.
    private var retry: (() -> Void)?

    /// `table` answers as of the log's time. Keys expire for a procedure by its own `time`.
    init(
        at time: UInt64, featureLevel: UInt16, isExclusive: Bool, unapplied: @escaping () -> UnappliedEffects,
        table: @escaping (Query, @escaping (Outcome?) -> Void) -> Void
    ) {
        preconditions = Preconditions(time: time)
        self.featureLevel = featureLevel
        self.isExclusive = isExclusive
        checksRows = !isExclusive
        self.unapplied = unapplied
        self.table = table
    }

    /// The first failure counts, except that a run which has lost its leader is not repeated here.
    func fail(_ reason: Failure) {
        if case .unavailable = reason { failure = reason } else { failure = failure ?? reason }
        retry = nil
        abort.take()?()
    }

    /// The rows that the procedure has found, as conditions.
    var expectedRows: [ExpectedRow] { found.map { ExpectedRow(key: $0.key, content: $0.row?.content, expiresAt: $0.row?.expiresAt) } }

    func holdHasEnded() { checksRows = true }

    func effectsWereApplied() { retry.take()?() }

    // MARK: Rows

    func find(_ keys: [[UInt8]], completion: @escaping ([FoundRow?]?) -> Void) {
        guard let completion = begin(completion) else { return }
        guard isExclusive || found.count <= Self.checkedRowsMax else { return fail(.needsExclusiveRun) }
        fetch(keys, completion)
    }

    private func fetch(_ keys: [[UInt8]], _ completion: @escaping ([FoundRow?]?) -> Void) {
        let effects = unapplied()
        guard !keys.contains(where: effects.hasCollection) else {
            retry = { [self] in fetch(keys, completion) }
            return
        }
        let checked = checksRows ? found : []
        let all = checked.map(\.key) + keys
        let staged: [FoundRow??] = all.map { effects[$0] }
        let stored = zip(all, staged).filter { $0.1 == .none }.map(\.0)
        if stored.count < all.count { usesUnapplied = true }
        readRows(stored) { [self] storedRows in
            var rest = storedRows[...]
            var rows: [FoundRow?] = []
            for row in staged { rows.append(existing(row ?? rest.removeFirst())) }
            guard rows.starts(with: checked.map(\.row)) else { return fail(.conflict) }
            let new = Array(rows.dropFirst(checked.count))
            for (key, row) in zip(keys, new) { remember(row, of: key) }
            completion(new)
        }
    }

    private func readRows(_ keys: [[UInt8]], then: @escaping ([FoundRow?]) -> Void) {
        guard !keys.isEmpty else { return then([]) }
        read(.rows(keys: keys)) { [self] outcome in
            guard case .items(let items) = outcome, items.count == keys.count else { return fail(.unavailable) }
            then(items.map(FoundRow.init))
        }
    }

    private func existing(_ row: FoundRow?) -> FoundRow? { isDue(row?.expiresAt, at: preconditions.time) ? nil : row }

    private func remember(_ row: FoundRow?, of key: [UInt8]) {
        found.append((key, row))
        if let row, case .collection(let collection) = row.content { collections[collection.id] = (key, row) }
    }

    // MARK: Other queries

    func answer(_ query: Query, completion: @escaping (Outcome?) -> Void) {
        guard let completion = begin(completion) else { return }
        switch query {
        case .elements(let collection, _, _): readElements(query, of: collection, completion)
        case .scan, .count, .databaseSizes, .randomKey:
            guard isExclusive else { return fail(.needsExclusiveRun) }
            readAllKeys(query, completion)
        case .libraries:
            read(query) { [self] outcome in
                let digest = Preconditions.digest(of: outcome)
                guard digest == preconditions.libraries ?? digest else { return fail(.conflict) }
                preconditions.libraries = digest
                completion(outcome)
            }
        default: read(query, then: completion)
        }
    }

    /// A collection's row has the sum of its elements' checksums. So the same row stands for the same elements, whatever came in between.
    private func readElements(_ query: Query, of collection: UInt64, _ completion: @escaping (Outcome?) -> Void) {
        guard let owner = collections[collection] else { return fail(.unavailable) }
        read(.rows(keys: [owner.key]), and: query) { [self] header, elements in
            guard case .items(let rows) = header, rows.map(FoundRow.init) == [owner.row] else { return fail(.conflict) }
            completion(elements)
        }
    }

    private func readAllKeys(_ query: Query, _ completion: @escaping (Outcome?) -> Void) {
        guard !unapplied().hasWrites else {
            retry = { [self] in readAllKeys(query, completion) }
            return
        }
        read(.keySet, and: query) { [self] keySet, outcome in
            let digest = Preconditions.digest(of: keySet)
            guard digest == preconditions.keySet ?? digest else { return fail(.conflict) }
            preconditions.keySet = digest
            completion(outcome)
        }
    }

    // MARK: Reading

    /// Returns a completion that counts only the first time; nil if the run has failed, and `completion` has been told so.
    private func begin<Value>(_ completion: @escaping (Value?) -> Void) -> ((Value?) -> Void)? {
        guard failure == nil else {
            completion(nil)
            return nil
        }
        var open: ((Value?) -> Void)? = completion
        let once: (Value?) -> Void = { value in open.take()?(value) }
        abort = { once(nil) }
        return once
    }

    /// Both answers are of one slot.
    private func read(_ first: Query, and second: Query, then: @escaping (Outcome, Outcome) -> Void) {
        read(.transaction(Transaction(conditions: [], commands: [.query(first), .query(second)]))) { [self] outcome in
            guard case .transaction(let outcomes?) = outcome, outcomes.count == 2 else { return fail(.unavailable) }
            then(outcomes[0], outcomes[1])
        }
    }

    private func read(_ query: Query, then: @escaping (Outcome) -> Void) {
        table(query) { [self] outcome in
            guard failure == nil else { return }
            guard let outcome else { return fail(.unavailable) }
            guard outcome != .failed(.locked) else { return fail(.locked(query.keys.all)) }
            guard outcome != .failed(.undecided) else { return fail(.undecided) }
            guard outcome != .failed(.keysElsewhere) else { return fail(.moved(Command.query(query).keys.all)) }
            then(outcome)
        }
    }
}

extension FoundRow {
    /// Nil for a key that does not exist.
    package init?(_ outcome: Outcome) {
        guard case .items(let parts) = outcome, parts.count == 3, case .value(let value?) = parts[0], case .integer(let kind) = parts[1],
            case .integer(let instant) = parts[2]
        else { return nil }
        let collection = Collection.Kind(rawValue: UInt8(truncatingIfNeeded: kind)).flatMap { Collection(kind: $0, bytes: value) }
        self.init(content: collection.map { .collection($0) } ?? .string(value), expiresAt: instant > 0 ? UInt64(instant) : nil)
    }
}

extension [Element] {
    /// From the answer to `Query.elements`. Nil for any other outcome.
    package init?(_ outcome: Outcome) {
        guard case .values(let found) = outcome else { return nil }
        self = stride(from: 0, to: found.count - found.count % 2, by: 2).map {
            Element(subkey: found[$0] ?? [], value: found[$0 + 1] ?? [])
        }
    }
}
