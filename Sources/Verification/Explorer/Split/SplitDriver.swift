import DecreeCommands
import DecreeShardState

/// One attempt to move the keys, following the steps of `KeySender`. It never learns of a later attempt unless a shard refuses it. So it
/// also models a deposed leader, and a command that arrives late.
struct SplitDriver: Hashable {
    enum Step: Hashable {
        case begin, resumeServing, clear, scan, read, handOver, open, remove, ended
        case prepare(isHandingOver: Bool)
        case put(key: String, value: [UInt8]?)
    }

    /// The attempt's number. Until the shard has assigned one, this is the slot for its `begin`.
    private var attempt: UInt64
    private let isMerge: Bool
    private(set) var next = Step.begin
    /// Keys whose rows have to be copied. Nil before the scan.
    private var queue: Set<String>?
    private var isHandedOver = false
    /// Whether the source shard was lost. A command already sent to the receiver may still arrive.
    private var isLost = false

    static let receiver: UInt32 = 2
    static let bounds = KeyBounds(lower: Array("m".utf8), upper: Array("x".utf8))

    init(attempt: UInt64, isMerge: Bool) {
        self.attempt = attempt
        self.isMerge = isMerge
    }

    mutating func changed(_ key: String) { queue?.insert(key) }

    mutating func loseShard() {
        switch next {
        case .begin: break
        case .prepare, .clear, .put, .open: isLost = true
        case .resumeServing, .scan, .read, .handOver, .remove, .ended: next = .ended
        }
    }

    mutating func step(_ former: inout SplitShard, _ new: inout SplitShard) throws {
        next = try perform(&former, &new)
        if isLost { next = .ended }
        guard next == .ended || next == .remove || next == .open else { return }
        queue = nil
        isHandedOver = false
    }

    private mutating func perform(_ former: inout SplitShard, _ new: inout SplitShard) throws -> Step {
        switch next {
        case .begin:
            guard case .integers(let numbers) = try former.apply(mutation(.begin(receiver: Self.receiver, Self.bounds)), slot: attempt),
                let stage = numbers[1].flatMap({ KeyTransfer.Stage(rawValue: UInt8($0)) }), stage != .finished
            else { return .ended }
            attempt = UInt64(numbers[0] ?? 0)
            return stage == .handedOver ? .remove : .prepare(isHandingOver: stage == .handingOver)
        case .prepare(let isHandingOver):
            let outcome = try new.apply(mutation(.prepare(attempt: attempt, Self.bounds)))
            if outcome == .integer(0) { return isHandingOver ? .resumeServing : firstCopy }
            return outcome == .integer(1) && isHandingOver ? .remove : .ended
        case .resumeServing: return try write(.resumeServing(receiver: Self.receiver, attempt: attempt), to: &former, then: firstCopy)
        case .clear: return try write(.clear(attempt: attempt, after: 0), to: &new, then: .scan)
        case .scan:
            queue = Set(SplitState.movingKeys.filter { former.value(of: $0) != nil })
            return copying
        case .read:
            guard let key = queue?.min() else { return copying }
            queue?.remove(key)
            return .put(key: key, value: former.value(of: key))
        case .put(let name, let value):
            let key = Array(name.utf8)
            let row = value.map { TransferredRow.string(key: key, value: $0, expiresAt: nil) } ?? .removed(key: key)
            return try write(.put(attempt: attempt, [row]), to: &new, then: copying)
        case .handOver:
            isHandedOver = true
            return try write(.handOver(receiver: Self.receiver, attempt: attempt), to: &former, then: copying)
        case .open: return try write(.open(attempt: attempt, time: 0, sourceSlotCount: 0), to: &new, then: .remove)
        case .remove: return try write(.remove(receiver: Self.receiver, after: 0), to: &former, then: .ended)
        case .ended: return .ended
        }
    }

    private func mutation(_ command: TransferCommand) -> Mutation { .transfer(isMerge ? .merge(of: 1, command) : command) }

    private var firstCopy: Step { isMerge ? .clear : .scan }
    private var copying: Step { queue != [] ? .read : isHandedOver ? .open : .handOver }

    private func write(_ command: TransferCommand, to shard: inout SplitShard, then step: Step) throws -> Step {
        if case .failed = try shard.apply(mutation(command)) { .ended } else { step }
    }
}
