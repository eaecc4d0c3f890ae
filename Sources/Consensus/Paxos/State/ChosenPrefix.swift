import DecreeInvariants

/// The prefix of the log that is known to be chosen, and the configurations and settings that it contains. Slots above it are *open*.
struct ChosenPrefix: Hashable, Sendable {
    /// The chosen index. The value of every slot up to here is in the log or was applied. It never decreases.
    private(set) var upTo: Slot
    /// The latest timestamp in the entries up to `upTo`.
    private(set) var stamp: Stamp
    /// The chosen configurations, ascending by slot. Empty before the bootstrap.
    private(set) var configurations: [ChosenConfiguration]
    /// The chosen settings, ascending by slot. The last ones are in force.
    private(set) var settings: [ChosenSettings]
    private(set) var alpha: Int
    /// The feature level that all first members support. The ledger stores it under slot 0, but it takes effect only once a leader has put
    /// it into the log.
    var initialFeatureLevel: FeatureLevel
    private let supportedLevel: FeatureLevel

    init(state: LedgerState, defaults: Settings) {
        upTo = state.chosenUpTo
        stamp = state.stampAtChosen
        configurations = state.configurations
        settings = state.settings.filter { $0.slot > .none }
        initialFeatureLevel = state.settings.first { $0.slot == .none }?.settings.level ?? .v1
        alpha = state.settings.last?.settings.alpha ?? defaults.alpha
        supportedLevel = defaults.supportedLevel
    }

    var level: FeatureLevel { settings.last?.settings.level ?? .v1 }
    var newestConfiguration: Configuration? { configurations.last?.configuration }

    /// The configurations whose quorums decide the slots that are not chosen yet. There are several only during a change of members.
    var activeConfigurations: ArraySlice<ChosenConfiguration> {
        configurations.isEmpty ? [] : configurations[index(governing: upTo.next)...]
    }
    var hasWitnesses: Bool { activeConfigurations.contains { $0.configuration.members.contains { $0.isWitness } } }

    /// The members of all `activeConfigurations`, ascending by node. If those list different incarnations of a node, the newer one wins.
    var activeMembers: [Configuration.Member] {
        var members = newestConfiguration?.members ?? []
        for older in activeConfigurations.dropLast().reversed() {
            members += older.configuration.members.filter { member in !members.contains { $0.node == member.node } }
        }
        return members.sorted { $0.node < $1.node }
    }

    func isMember(_ memberID: MemberID) -> Bool { activeConfigurations.contains { $0.configuration.names(memberID) } }
    func isVoter(_ memberID: MemberID) -> Bool { activeConfigurations.contains { $0.configuration.isVoter(memberID) } }

    /// Whether these members are a quorum in each of the `activeConfigurations`.
    func isQuorum(_ memberIDs: [MemberID]) -> Bool {
        activeConfigurations.allSatisfy { open in memberIDs.count { open.configuration.isVoter($0) } >= open.configuration.quorum }
    }

    /// The configuration whose quorum decides `slot`: the last one chosen at least α slots earlier, or else the group's first.
    func configurationGoverning(_ slot: Slot) -> Configuration { configurations[index(governing: slot)].configuration }

    /// The last slot that is decided by the same configuration as `slot`. Nil if no later configuration is known.
    func lastSlot(governedWith slot: Slot) -> Slot? {
        let next = index(governing: slot) + 1
        return next < configurations.count ? firstSlot(governedBy: configurations[next]).previous : nil
    }

    func isNewestInForce(at slot: Slot) -> Bool { configurations.last.map { firstSlot(governedBy: $0) <= slot } ?? false }

    func configurations(above slot: Slot) -> ArraySlice<ChosenConfiguration> { configurations.drop { $0.slot <= slot } }

    mutating func append(_ entry: Entry) {
        upTo = upTo.next
        stamp = max(stamp, entry.stamp)
        if case .configuration(let configuration) = entry.content { add(ChosenConfiguration(slot: upTo, configuration: configuration)) }
        if case .settings(let settings) = entry.content { adopt(ChosenSettings(slot: upTo, settings: settings)) }
    }

    mutating func add(_ chosen: ChosenConfiguration) {
        invariant(configurations.last.map { $0.slot < chosen.slot } ?? true, "configurations are chosen in slot order")
        configurations.append(chosen)
    }

    /// Adopts a snapshot's chosen index, settings and configurations, and returns the adopted configurations. A snapshot may leave out old
    /// configurations that decide no later slot.
    mutating func install(_ snapshot: InstalledSnapshot) -> [ChosenConfiguration] {
        upTo = max(upTo, snapshot.appliedUpTo)
        stamp = max(stamp, snapshot.stamp)
        for chosen in snapshot.settings { adopt(chosen) }
        guard let last = snapshot.configurations.last, last.configuration.number >= newestConfiguration?.number ?? 0 else { return [] }
        configurations = snapshot.configurations + configurations.filter { $0.slot > last.slot }
        return snapshot.configurations
    }

    private mutating func adopt(_ chosen: ChosenSettings) {
        guard chosen.slot > settings.last?.slot ?? .none else { return }
        invariant(chosen.settings.level <= supportedLevel, "a level is raised only once every member supports it")
        settings.append(chosen)
        alpha = chosen.settings.alpha
    }

    private func firstSlot(governedBy configuration: ChosenConfiguration) -> Slot {
        configuration.slot == .none ? Slot(1) : configuration.slot.advanced(by: alpha)
    }

    private func index(governing slot: Slot) -> Int {
        guard let index = configurations.lastIndex(where: { firstSlot(governedBy: $0) <= slot }) else {
            violated("a group that exists has a configuration for every slot")
        }
        return index
    }
}
