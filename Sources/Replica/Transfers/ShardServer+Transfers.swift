import KeyValue
import Paxos
import Sharding

/// Connects a shard to what moves its keys and records its range.
extension ShardServer {
    func makeSenders() -> KeySenders {
        func makeSender(_ receiver: ShardDescription) -> KeySender {
            let access = KeySender.Access(
                write: { [unowned self] mutation, completion in
                    execute(.mutation(mutation), isLocal: false) { [weak self] reply in
                        // Blocked clients have to go on waiting at the new shard, and no change of a key tells them so.
                        if case .transfer(.handOver) = mutation { self?.turns?.changed(nil) }
                        completion(reply)
                    }
                },
                read: { [unowned self] query, completion in
                    // The table has to report changes from here on.
                    followInterest()
                    execute(.query(query), isLocal: true, completion: completion)
                },
                receiver: { [unowned self] command, completion in
                    guard let other = shard(receiver.id) else { return completion(.failed(.unavailable("there is no such shard"))) }
                    other.execute(command, isLocal: false, completion: completion)
                }, time: { [unowned self] in replica.groupTime ?? 0 })
            return KeySender(
                receiver, access, timing, limits: settings.limits,
                holdMax: settings.cluster.requestTimeout / 4, electionTimeout: replica.group.settings.electionTimeout)
        }
        return KeySenders(settings.receivers.map(makeSender), hasKeys: settings.shard.source == nil, timing) { [unowned self] in
            execute(.query(.transfers), isLocal: false, completion: $0)
        }
    }

    func makeClaim(_ range: KeyRange) -> RangeClaim {
        let access = RangeClaim.Access(
            readTransfers: { [unowned self] in execute(.query(.transfers), isLocal: false, completion: $0) },
            propose: { [unowned self] in replica.proposeOwn($0) },
            reachesAllNodes: { [unowned self] in settings.peers.allSatisfy(nodesWithStreams.contains) })
        return RangeClaim(KeyBounds(range), isAwaited: settings.shard.source != nil, access, timing)
    }
}
