package import DecreePaxos

/// What a node presents itself as: a standalone Redis, or the owner of all slots of a Redis Cluster.
package enum ClusterMode: String, Hashable, Sendable, CaseIterable { case standalone, emulated }

/// The optional settings of the cluster file, with their defaults.
package struct ClusterSettings: Hashable, Sendable {
    package enum Transport: String, Hashable, Sendable, CaseIterable { case udp, tcp }
    /// What the HTTP port requires of its clients. `users` implies TLS.
    package enum Monitoring: String, Hashable, Sendable, CaseIterable { case open, tls, users }
    /// Whether a member that has come back without its data is replaced by an operator or automatically.
    package enum Replacement: String, Hashable, Sendable, CaseIterable { case manual, automatic }

    /// Nil if the file names no mode. Each group then has `ReadMode.byDefault` for its feature level.
    package var reads: ReadMode?
    package var replacement: Replacement = .manual
    package var transport = Transport.udp
    package var monitoring: Monitoring = .open
    package var clusterMode: ClusterMode = .standalone
    package var keyBytesMax = 4096
    package var valueBytesMax = 16 << 20
    private var configuredRequestTimeout: TimeSpan?
    /// How old a `READONLY` answer may be.
    package var stalenessMax = TimeSpan.milliseconds(5000)
    /// After how many seconds an idle client is disconnected, like Redis's `timeout`. 0 means never.
    package var idleTimeoutSeconds = 0

    /// Which key changes are published, in the flag letters of Redis's `notify-keyspace-events`.
    package var keyspaceEvents = ""
    package var families = KeyFamilies()

    /// How many chosen slots each replica's log retains for replicas that fall behind. More are retained while a recently connected
    /// follower, or the receiver of a snapshot, needs them.
    package var retainedLogSlots = 65_536
    /// The size limit of each replica's log. Above it, the log keeps only the rows that the replica's own table needs.
    package var logBytesMax = 256 << 20
    /// How many snapshots each replica keeps. The newest ones stay.
    package var snapshotsMax = 2
    /// The disk space that each node keeps free. Below it, writes that need space are refused.
    package var diskReserveBytes = 64 << 20
    /// The memory that the caches of all tables of a node share. Nil lets each node choose by its memory limit.
    package var cacheBytes: Int?

    package init() {}

    /// How long a client waits for an outcome before it gets an error. The default is below the 5 s after which redis-py and go-redis retry
    /// a command by themselves.
    package var requestTimeout: TimeSpan {
        get { configuredRequestTimeout ?? .milliseconds(4000) }
        set { configuredRequestTimeout = newValue }
    }

    /// The basis of the time limits of scripts and transactions. A script may run for half of it, so it ends within `requestTimeout`.
    package var procedureTimeout: TimeSpan { configuredRequestTimeout ?? .milliseconds(5000) }

    /// Returns these settings, with the values from `next` for those that can change without a restart.
    func withReloadableSettings(_ next: ClusterSettings) -> ClusterSettings {
        var settings = self
        settings.families = next.families
        settings.reads = next.reads
        settings.replacement = next.replacement
        return settings
    }
}
