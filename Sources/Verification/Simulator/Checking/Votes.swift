import DecreeCheckers
import DecreePaxos

/// A node's directory in one incarnation. An acceptance counts for this incarnation only.
struct Voter: Hashable {
    let node: NodeID
    let incarnation: Incarnation
}

/// What acceptors have made durable, slot by slot. A value that a majority has accepted at one ballot is chosen (Paxos Made Simple, §2.2),
/// whether any replica knows it or not. No higher ballot may propose another value, and no replica may consider another value chosen. Only
/// the voters of the configuration that governs a slot count, in the incarnations that it names. Other incarnations and learners do not.
struct Votes {
    private struct Proposal {
        let entry: Entry
        var voters: [Voter] = []
    }

    private struct SlotVotes {
        /// One proposal for each ballot.
        var proposals: [Proposal] = []
        /// The chosen value, at the lowest ballot at which it was chosen.
        var chosen: Entry?
    }

    /// The first one is for slot 1.
    private var slots: [SlotVotes] = []
    /// The genesis configuration and all that were chosen since, in ascending order of slots.
    private(set) var configurations: [ChosenConfiguration] = []
    private let alpha: Int
    /// Every slot up to here is chosen.
    private(set) var chosenUpTo = Slot.none
    /// For each ballot, the voters that have sent a promise, and the slot from which its candidate asked.
    private var promisers: [Ballot: (voters: [Voter], from: Slot)] = [:]

    init(alpha: Int) { self.alpha = alpha }

    /// Starts a restored group, whose log is what the former group chose up to `cut`, followed by `added`.
    mutating func restore(at cut: Slot, adding added: [Entry]) {
        slots = (slots.prefix(Int(cut.rawValue)).map(\.chosen) + added).map { SlotVotes(chosen: $0) }
        (configurations, promisers, chosenUpTo) = ([], [:], cut.advanced(by: added.count))
    }

    func isChosen(_ row: SlottedEntry) -> Bool { chosen(at: row.slot)?.hasValue(of: row.entry) ?? false }

    func chosen(at slot: Slot) -> Entry? {
        slot > .none && slot.rawValue <= UInt64(slots.count) ? slots[Int(slot.rawValue) - 1].chosen : nil
    }

    // MARK: Configurations

    /// Checks that every replica is bootstrapped with the same initial members.
    mutating func isBootstrapped(with members: [Configuration.Member]) -> String? {
        guard let genesis = configurations.first?.configuration else {
            configurations = [ChosenConfiguration(slot: .none, configuration: Configuration(number: 1, members: members))]
            return nil
        }
        return genesis.members == members ? nil : "agreement: the group is born with \(genesis.members) and with \(members)"
    }

    /// The configuration that governs `slot`: the newest one that was chosen at or below `slot` − α. Nil before the group is bootstrapped.
    func governing(_ slot: Slot) -> Configuration? {
        configurations.last { $0.slot == .none || $0.slot.advanced(by: alpha) <= slot }?.configuration
    }

    /// Whether the newest chosen configuration names this voter.
    func isVoter(_ voter: Voter) -> Bool { configurations.last?.configuration.names(voter) ?? false }

    /// Whether `count` voters are a majority in the slot's configuration.
    func isQuorum(_ count: Int, at slot: Slot) -> Bool { governing(slot).map { count >= $0.majority } ?? false }

    private func isQuorum(_ voters: [Voter], at slot: Slot) -> Bool { governing(slot)?.isQuorum(voters) ?? false }

    /// Adds a chosen configuration. Nothing may be chosen yet beyond Lamport's window of α slots: those slots are governed by a
    /// configuration that was not known before.
    private mutating func add(_ configuration: Configuration, chosenAt index: Int) -> String? {
        let slot = Slot(UInt64(index + 1))
        if let newest = configurations.last, newest.slot >= slot { return nil }
        configurations.append(ChosenConfiguration(slot: slot, configuration: configuration))
        let first = index + alpha
        guard first < slots.count, let early = slots[first...].firstIndex(where: { $0.chosen != nil }) else { return nil }
        return "window: slot \(early + 1) was chosen under another configuration than that of slot \(slot)"
    }

    // MARK: Elections

    mutating func promises(_ ballot: Ballot, by voter: Voter) {
        guard promisers[ballot].map({ !$0.voters.contains(voter) }) ?? false else { return }
        promisers[ballot]?.voters.append(voter)
    }

    /// A candidate promises its own ballot too.
    mutating func prepares(_ ballot: Ballot, from slot: Slot, by voter: Voter) {
        let known = promisers[ballot] ?? (voters: [voter], from: slot)
        promisers[ballot] = (known.voters, max(known.from, slot))
    }

    /// Checks that a new leader has promises from a quorum. It knows the values up to `known`. It may have fetched some since its last
    /// `prepare`, and needs no promise for those.
    func leads(_ ballot: Ballot, knowing known: Slot) -> String? {
        guard let (voters, askedFrom) = promisers[ballot] else {
            // The only voter has no peer to ask.
            let isAlone = open(from: chosenUpTo.next).allSatisfy { $0.majority == 1 }
            return isAlone ? nil : "elections: \(ballot) leads, and has asked for no promise"
        }
        let from = max(askedFrom, min(known, chosenUpTo).next)
        for configuration in open(from: from) where !configuration.isQuorum(voters) {
            return
                "elections: \(ballot) leads from slot \(from) on, and of configuration \(configuration.number) only \(voters) have promised it"
        }
        return nil
    }

    /// The configurations that govern `slot` or a later one, as known to a candidate that has every entry below `slot`.
    private func open(from slot: Slot) -> [Configuration] {
        let known = configurations.filter { $0.slot < slot }
        let first = known.lastIndex { $0.slot == .none || $0.slot.advanced(by: alpha) <= slot } ?? 0
        return known.dropFirst(first).map(\.configuration)
    }

    // MARK: Acceptances

    /// Checks a value that was sent, or handed to a ledger. Returns what is wrong with it.
    mutating func proposed(_ row: SlottedEntry) -> String? {
        if row.slot > chosenUpTo.advanced(by: alpha) {
            return "window: slot \(row.slot) is proposed, and what is chosen ends at slot \(chosenUpTo)"
        }
        let index = index(of: row.slot)
        if let known = slots[index].proposals.first(where: { $0.entry.ballot == row.entry.ballot })?.entry {
            return known == row.entry ? nil : "agreement: ballot \(known.ballot) proposes \(known) and \(row.entry) for slot \(row.slot)"
        }
        slots[index].proposals.append(Proposal(entry: row.entry))
        return conflict(at: index)
    }

    /// Records a value that a ledger has synced. Returns what is wrong with it.
    mutating func accepted(_ row: SlottedEntry, by voter: Voter) -> String? {
        if let problem = proposed(row) { return problem }
        let index = index(of: row.slot)
        guard let proposal = slots[index].proposals.firstIndex(where: { $0.entry.ballot == row.entry.ballot }),
            !slots[index].proposals[proposal].voters.contains(voter)
        else { return nil }
        slots[index].proposals[proposal].voters.append(voter)
        guard isQuorum(slots[index].proposals[proposal].voters, at: row.slot) else { return nil }
        if let chosen = slots[index].chosen {
            guard chosen.hasValue(of: row.entry) else { return "agreement: slot \(row.slot) is chosen twice: \(chosen) and \(row.entry)" }
            if chosen.ballot <= row.entry.ballot { return nil }
        }
        slots[index].chosen = row.entry
        return advanceChosenPrefix() ?? conflict(at: index)
    }

    private mutating func advanceChosenPrefix() -> String? {
        while chosenUpTo.rawValue < UInt64(slots.count), let chosen = slots[Int(chosenUpTo.rawValue)].chosen {
            chosenUpTo = chosenUpTo.next
            guard case .configuration(let configuration) = chosen.content else { continue }
            if let problem = add(configuration, chosenAt: Int(chosenUpTo.rawValue) - 1) { return problem }
        }
        return nil
    }

    /// Every proposal at a higher ballot must have the chosen value (§2.2, P2b), even one made before the value was chosen.
    private func conflict(at index: Int) -> String? {
        guard let chosen = slots[index].chosen else { return nil }
        for proposal in slots[index].proposals where proposal.entry.ballot > chosen.ballot && !proposal.entry.hasValue(of: chosen) {
            return "agreement: slot \(index + 1) is chosen as \(chosen), and a higher ballot proposes \(proposal.entry)"
        }
        return nil
    }

    private mutating func index(of slot: Slot) -> Int {
        let index = Int(slot.rawValue) - 1
        while slots.count <= index { slots.append(SlotVotes()) }
        return index
    }
}

extension Configuration {
    /// The size of a majority, computed here because the production code's own `quorum` is under test.
    var majority: Int { members.count(where: \.isVoter) / 2 + 1 }

    func isQuorum(_ voters: [Voter]) -> Bool { voters.count(where: names) >= majority }
    func names(_ voter: Voter) -> Bool { member(voter.node).map { $0.isVoter && $0.incarnation == voter.incarnation } ?? false }
}
