package import DecreePaxos

/// What a node presents itself as: a standalone Redis, or the owner of all slots of a Redis Cluster.
package enum ClusterMode: String, Hashable, Sendable, CaseIterable { case standalone, emulated }

/// The optional settings of the cluster file, with their defaults.
package struct ClusterSettings: Hashable, Sendable {
    package enum Transport: String, Hashable, Sendable, CaseIterable { case udp, tcp }
    /// What the HTTP port asks of its clients. `users` includes TLS.
    package enum Monitoring: String, Hashable, Sendable, CaseIterable { case open, tls, users }
    /// Who replaces a member that has come back empty.
    package enum Replacement: String, Hashable, Sendable, CaseIterable { case manual, automatic }

    package var reads: ReadMode = .lease
    package var replacement: Replacement = .manual
    package var transport = Transport.udp
    package var monitoring: Monitoring = .open
    package var clusterMode: ClusterMode = .standalone
    package var keyBytesMax = 4096
    package var valueBytesMax = 16 << 20
    /// The cluster file's `request-timeout`, if it has one.
    private var configuredTimeout: TimeSpan?
    /// How old a `READONLY` answer may be.
    package var stalenessMax = TimeSpan.milliseconds(5000)
    /// After how many seconds an idle client is closed, as by Redis's `timeout`. 0 means never.
    package var idleTimeoutSeconds = 0

    /// Which changes of keys are published, in the letters of Redis's `notify-keyspace-events`.
    package var keyspaceEvents = ""
    package var families = KeyFamilies()

    /// How many chosen slots stay in each replica's log for replicas that fall behind. More stay while a follower that was connected
    /// lately, or a snapshot's receiver, needs them.
    package var logSlots = 65_536
    /// The size of each replica's log beyond which it keeps no row that its own table does not need.
    package var logBytesMax = 256 << 20
    /// How many snapshots each replica keeps. The newest ones stay.
    package var snapshotsMax = 2
    /// Kept free on the disk of each node: with less, writes that need space are refused.
    package var diskReserveBytes = 64 << 20
    /// The memory that the caches of all tables of a node share. Nil lets each node choose by its memory limit.
    package var cacheBytes: Int?

    package init() {}

    /// How long a client waits for an outcome before it gets an error. By default that error comes before redis-py and go-redis send the
    /// command again by themselves, which they do after 5 s.
    package var requestTimeout: TimeSpan {
        get { configuredTimeout ?? .milliseconds(4000) }
        set { configuredTimeout = newValue }
    }

    /// The time from which scripts and transactions derive their limits. A script may run for half of it, which is within `requestTimeout`.
    package var procedureTimeout: TimeSpan { configuredTimeout ?? .milliseconds(5000) }

    /// Takes from `next` the settings that change without a restart.
    func reloading(_ next: ClusterSettings) -> ClusterSettings {
        var settings: ClusterSettings = self
        settings.families = next.families
        settings.reads = next.reads
        settings.replacement = next.replacement
        return settings
    }
}
