/// The group's feature level. The leader raises it once every member has said that it supports more.
extension Group {
    package var level: FeatureLevel { replicatedSettings.last?.settings.level ?? .first }

    mutating func tickLevel(_ now: Instant, _ output: inout Output) {
        guard let current = leadership, current.isReady, current.transfer == nil, let target = supportedByAll(now), target > level,
            !isChangeUnderWay, proposalRoom > 0
        else { return }
        output.notices.append(.raisesLevel(target))
        let next = ReplicatedSettings(level: target, alpha: settings.alpha)
        propose(contents: [.settings(next)], stamp: current.lastStamp, now, &output)
    }

    /// The highest level that all members support. Nil while a member is silent, since it may come back with an older program.
    func supportedByAll(_ now: Instant) -> FeatureLevel? {
        guard let current = leadership else { return nil }
        var level = settings.supportedLevel
        for peer in current.progress {
            guard let repliedAt = peer.repliedAt, now - repliedAt <= settings.electionTimeout * 2 else { return nil }
            level = min(level, peer.supportedLevel)
        }
        return level
    }

    /// Takes over settings that a snapshot or the log says to be chosen.
    mutating func adopt(_ chosen: ChosenSettings) {
        guard chosen.slot > replicatedSettings.last?.slot ?? .none else { return }
        invariant(chosen.settings.level <= settings.supportedLevel, "a level is raised only once every member supports it")
        replicatedSettings.append(chosen)
        settings.alpha = chosen.settings.alpha
        configurations.alpha = chosen.settings.alpha
    }
}
