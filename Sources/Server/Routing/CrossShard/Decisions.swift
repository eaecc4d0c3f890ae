import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// Tells the participants of a coordinator's commits, after their clients have been answered. If any of this gets lost, their leaders recover.
final class Decisions {
    /// A commit that one shard has not confirmed yet.
    private final class Pending {
        var waiting: [() -> Void] = []
    }

    /// One entry then forgets many commits.
    private static let forgetDelay: TimeSpan = .milliseconds(50)

    private let links: ShardLinks
    private let clock: RouterClock
    private var pending: [Key: Pending] = [:]
    private var forgotten: [String: [TransactionID]] = [:]

    init(_ links: ShardLinks, clock: RouterClock) {
        self.links = links
        self.clock = clock
    }

    /// `keys` are those that each participant has locked. `then` gets each one's reply.
    func commit(_ id: TransactionID, _ slots: [PreparedSlot], keys: [String: [Key]], then: @escaping (String, ServiceReply) -> Void) {
        gather(slots.count) { index, done in
            let shard: String = slots[index].shard
            let own = Pending()
            for key in keys[shard] ?? [] { pending[key] = own }
            links.write(.commit(id, slots), to: shard) { [self] reply in
                for key in keys[shard] ?? [] where pending[key] === own { pending[key] = nil }
                then(shard, reply)
                done(reply)
                for waiter in own.waiting { waiter() }
            }
        } then: { [self] replies in
            // A participant that still asked would hear "never".
            if replies.allSatisfy({ if case .outcome = $0 { true } else { false } }) { forget(id, in: slots.map(\.shard)) }
        }
    }

    /// Calls `then` once the commits that lock these keys now have been applied. A read would meet their locks.
    func awaitCommits(of keys: [Key], then: @escaping () -> Void) {
        guard !pending.isEmpty else { return then() }
        var seen: Set<ObjectIdentifier> = []
        let commits: [Pending] = keys.compactMap { pending[$0] }.filter { seen.insert(ObjectIdentifier($0)).inserted }
        gather(commits.count) { index, done in
            commits[index].waiting.append { done(.outcome(.done)) }
        } then: { _ in
            then()
        }
    }

    private func forget(_ id: TransactionID, in shards: [String]) {
        let isFirst: Bool = forgotten.isEmpty
        for shard in shards { forgotten[shard, default: []].append(id) }
        guard isFirst else { return }
        clock.later(Self.forgetDelay) { [weak self] in
            guard let self else { return }
            for (shard, ids) in exchange(&forgotten, with: [:]).sorted(by: { $0.key < $1.key }) {
                links.write(.forget(ids), to: shard) { _ in }
            }
        }
    }
}
