import DecreePaxos

/// A small group, and what may happen to it. The exploration tries everything that is allowed here, in every order.
package struct Scenario: Sendable {
    package static let nodeCount = 3
    /// The unit of time, in nanoseconds.
    static let unit: Int64 = 10

    package let name: String
    /// What the scenario allows, in plain words.
    package let summary: String
    var settings = Settings.timeless
    /// How often each replica's election timeout may expire, which makes it a candidate.
    var timeOutsMax = [1, 1, 0]
    /// How many commands each replica takes while it leads.
    var commandsMax = [1, 1, 0]
    /// The replicas whose clients wait for each command. They get marks.
    var origins: [Int] = []
    /// For each replica, the peers that it has streams to. It grants read leases only to those.
    var streams: [[Int]] = [[], [], []]
    /// How often each replica sends heartbeats while it leads.
    var heartbeatsMax = [0, 0, 0]
    var readsMax = [0, 0, 0]
    var handoversMax = [0, 0, 0]
    /// How often each replica may restart.
    var restartsMax = [0, 0, 0]
    /// How many restarts all replicas together may have.
    var restartsInAllMax = 0
    /// Whether a restarted replica introduces itself to the others immediately. Otherwise they learn of the restart from later messages,
    /// and may accept messages from its earlier boot until then.
    var restartsAreKnown = false
    /// The disk of each replica.
    var disks = [Disk.slow, .slow, .slow]
    /// Replicas without a vote in the first configuration.
    var learners: [Int] = []
    var witnesses: [Int] = []
    /// The feature level at which the group begins.
    var level: FeatureLevel = .floor
    /// The members to which each leader is asked to change, once.
    var nextMembers: [Int]?
    /// The times at which events may happen, on every replica's clock. With a single value, time stands still, and an event that waits for
    /// time to pass may happen at any point.
    var times = 1...1
    /// Replicas that no message reaches after the opening.
    var deaf: [Int] = []
    /// Whether refusals are always lost. Then the exploration leaves out what they would cause.
    var losesRefusals = false
    /// Whether the group's heartbeats are lost if they are sent after the opening. Their replies multiply the states.
    var losesHeartbeats: Bool = false
    /// The backoff factor of all nodes after the opening.
    var nodeBackoff: Int64 = 1
    /// The exploration counts as complete only if it reaches each of these goals.
    var goals: [Goal] = []

    /// The events that lead to the initial state. They run in this one order, and are not explored.
    var opening: [Opening] = []

    enum Disk: Sendable {
        /// Each write is synced within the event that made it.
        case immediate
        /// Writes wait for a sync, which covers all of them. A crash keeps all or none.
        case slow
        /// A sync covers any prefix of the pending writes, and a crash keeps any prefix.
        case slowInParts
    }

    enum Opening: Sendable {
        /// The election timeouts of these replicas expire together. The last of the other replicas grants each its pre-vote, so each has a
        /// ballot.
        case prepare([Int])
        case happens(Event, at: Int)
        /// These replicas write, send, receive and apply until nothing is left to do.
        case settle([Int])
        /// No message that was sent so far will arrive.
        case loseAll
        case loseSent(by: [Int])
        case loseSentTo(Int)
        case losePreVotes
        case loseHeartbeats
        /// Of the messages sent so far, only those that ask for promises or keep the lease may still arrive.
        case loseProposals
        /// Resets the event counts, so that earlier events do not count against the scenario's limits.
        case budgetsRefill
        /// This many units of time pass.
        case pass(Int)
    }
}

extension Settings {
    /// Settings without time: every election timeout has always expired, and there are no leases.
    static var timeless: Settings {
        var settings = bounded
        settings.reads = .quorum
        // This makes the election timeout zero (see `grantDuration`).
        settings.lease = TimeSpan(nanoseconds: -1)
        return settings
    }

    /// Settings with a lease of one unit of time. A grant is longer by less than a unit, so it is over after two.
    static var leased: Settings {
        var settings = bounded
        settings.lease = TimeSpan(nanoseconds: Scenario.unit)
        return settings
    }

    /// Settings under which a lease lasts two units of time, or up to four after a slow reply or a lapse.
    static var changingLeases: Settings {
        var settings = bounded
        settings.lease = TimeSpan(nanoseconds: 4 * Scenario.unit - 1)
        settings.leaseMargin = TimeSpan(nanoseconds: 3 * Scenario.unit / 2)
        return settings
    }

    /// Settings under which a group is idle immediately. The lease lasts two units of time, so that it can be renewed in the next unit.
    static var quiescent: Settings {
        var settings = bounded
        settings.lease = TimeSpan(nanoseconds: 2 * Scenario.unit - 1)
        settings.quiescenceThreshold = TimeSpan(nanoseconds: -1)
        return settings
    }

    private static var bounded: Settings {
        var settings = Settings()
        settings.clockDriftPerMille = 0
        settings.electionJitter = .zero
        settings.heartbeatInterval = .zero
        settings.alpha = 8
        settings.noOperationsInFlightMax = 0
        settings.throttlesWritesForCatchUp = false
        settings.isBackoffEnabled = false
        return settings
    }

    /// Settings under which a learner has caught up with its first reply, and a configuration governs two slots later.
    static var changing: Settings {
        var settings = timeless.with(alpha: 2)
        settings.stableTimeBeforeHandover = .zero
        return settings
    }

    /// The same settings with read leases. From time 10 on, a follower's first reply shows that its table keeps up.
    var everywhere: Settings {
        var settings = self
        settings.reads = .everywhere
        settings.stableTimeBeforeHandover = TimeSpan(nanoseconds: 20 * Scenario.unit)
        return settings
    }

    var withoutLeases: Settings {
        var settings = self
        settings.reads = .quorum
        return settings
    }

    func with(alpha: Int) -> Settings {
        var settings = self
        settings.alpha = alpha
        return settings
    }
}
