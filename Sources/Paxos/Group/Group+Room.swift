/// Full disks. Leadership moves to a replica with room. Where it can't, the leader refuses writes before the reserve is used up.
extension Group {
    /// Whether a leader has to refuse commands that need room. Entries that are already open are finished from the reserve.
    package var refusesWrites: Bool {
        guard let leadership else { return false }
        let hasQuorum = configurations.open(above: chosenUpTo).allSatisfy { open in
            let own = hasRoom && open.configuration.isVoter(identity.life) ? 1 : 0
            return own + leadership.progress.count { $0.hasRoom && open.configuration.isVoter($0.life) } >= open.configuration.quorum
        }
        guard hasQuorum, !hasRoom else { return !hasQuorum }
        return leadership.transfer == nil && !leadership.progress.contains { canLead($0) && $0.hasRoom && $0.currentSince != nil }
    }

    /// The voter that can take over leadership from a leader without room.
    func peerWithRoom(_ now: Instant) -> NodeID? {
        leadership?.progress.first { canLead($0) && $0.hasRoom && keepsUp($0, now) }?.node
    }
}
