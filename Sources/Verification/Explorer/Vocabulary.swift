import DecreePaxos

/// Interns messages, votes and values as numbers. They recur often, and sets of numbers are small and fast to compare.
struct Vocabulary {
    /// An acceptance of a value at a ballot, by any replica.
    struct Vote: Hashable {
        let slot: Slot
        let ballot: Ballot
        let value: Value
    }

    /// What the replicas agree on: a slot's content and stamp.
    struct Value: Hashable {
        let slot: Slot
        let stamp: Stamp
        let content: Entry.Content

        init(_ row: SlottedEntry) {
            slot = row.slot
            stamp = row.entry.stamp
            content = row.entry.content
        }
    }

    /// A configuration that some replica has accepted.
    struct Members: Hashable {
        /// The first slot that it governs, once it is chosen.
        let governsFrom: Slot
        /// The voters' indices in the scenario.
        let voters: [Int]
        /// The votes for this configuration, as a bit set.
        var votes: UInt64
    }

    private(set) var messages = Interner<Packet>()
    private(set) var votes = Interner<Vote>()
    private(set) var values = Interner<Value>()
    /// By vote: the value's bit.
    private(set) var valueOfVote: [UInt64] = []
    /// By vote: the votes for other values of the same slot, at any ballot.
    private(set) var rivals: [UInt64] = []
    /// By slot: the values.
    private(set) var valuesOfSlot: [UInt64] = [0]
    private(set) var members: [Members] = []
    /// The voters of the initial configuration.
    let firstVoters: [Int]
    private let alpha: Int
    /// By receiver: the messages to it, in the order in which they were first sent.
    private(set) var inboxes: [[Int32]] = Array(repeating: [], count: Scenario.nodeCount)
    /// By message: its position in its receiver's inbox.
    private(set) var places: [Int32] = []

    init(alpha: Int, learners: [Int]) {
        self.alpha = alpha
        firstVoters = (0..<Scenario.nodeCount).filter { !learners.contains($0) }
    }

    mutating func number(of packet: Packet) -> Int32 {
        let (number, isNew) = messages.number(of: packet)
        if isNew {
            let receiver = packet.receiver
            places.append(Int32(inboxes[receiver].count))
            inboxes[receiver].append(Int32(number))
        }
        return Int32(number)
    }

    mutating func bit(of row: SlottedEntry) throws(LimitReached) -> UInt64 {
        let value = Value(row)
        let valueBit = try bit(of: value)
        let (number, isNew) = votes.number(of: Vote(slot: row.slot, ballot: row.entry.ballot, value: value))
        if isNew {
            guard number < UInt64.bitWidth else { throw LimitReached(what: "votes") }
            valueOfVote.append(valueBit)
            rivals.append(0)
            if case .configuration(let configuration) = row.entry.content { note(configuration, row.slot, vote: 1 << UInt64(number)) }
            for other in 0..<number where votes[other].slot == row.slot && votes[other].value != value {
                rivals[number] |= 1 << UInt64(other)
                rivals[other] |= 1 << UInt64(number)
            }
        }
        return 1 << UInt64(number)
    }

    private mutating func note(_ configuration: Configuration, _ slot: Slot, vote: UInt64) {
        let voters = configuration.members.filter(\.isVoter).map { Int($0.node.rawValue) - 1 }
        let from = slot.advanced(by: alpha)
        if let known = members.firstIndex(where: { $0.governsFrom == from && $0.voters == voters }) {
            members[known].votes |= vote
        } else {
            members.append(Members(governsFrom: from, voters: voters, votes: vote))
        }
    }

    /// The votes on this slot and later ones.
    func votes(from slot: Slot) -> UInt64 {
        var found: UInt64 = 0
        for number in 0..<votes.count where votes[number].slot >= slot { found |= 1 << UInt64(number) }
        return found
    }

    mutating func bit(of value: Value) throws(LimitReached) -> UInt64 {
        let (number, isNew) = values.number(of: value)
        if isNew {
            guard number < UInt64.bitWidth else { throw LimitReached(what: "values") }
            while valuesOfSlot.count <= Int(value.slot.rawValue) { valuesOfSlot.append(0) }
            valuesOfSlot[Int(value.slot.rawValue)] |= 1 << UInt64(number)
        }
        return 1 << UInt64(number)
    }

    func values(of votes: UInt64) -> UInt64 {
        var values: UInt64 = 0
        for vote in Bits(votes) { values |= valueOfVote[vote] }
        return values
    }
}

/// A scenario has more votes, values or replica states than can be numbered, so it can't be explored completely.
struct LimitReached: Error {
    let what: String
}

/// The members of a set of numbers below 64, ascending.
struct Bits: Sequence, IteratorProtocol {
    private var rest: UInt64

    init(_ set: UInt64) { rest = set }

    mutating func next() -> Int? {
        guard rest != 0 else { return nil }
        defer { rest &= rest - 1 }
        return rest.trailingZeroBitCount
    }
}
