import DecreeCommands
package import DecreeRows

/// The keys by which a read and an entry that is not applied yet may get in each other's way (docs/internals/distance.md, "Reads below the horizon").
package enum KeyScope: Sendable {
    case keys(KeySet)
    case everything

    /// The keys that a read must not find without this entry.
    package init(changedBy mutation: Mutation) {
        switch mutation {
        case .write, .shared, .transaction, .removeExpired, .watchAbsent:
            self = mutation.isFlush ? .everything : .keys(ReadWriteSet(.mutation(mutation)).writes)
        // A prepare also locks a key against readers if it has only read it, and the key has a TTL.
        case .twoPhase(let step): self.init(usedBy: step.readWriteSet)
        // The table has locked the keys of the commands that these continue, or an earlier entry names them.
        case .step, .cancel: self = .keys([])
        case .openSession, .keepSession, .compareTables, .compareRows: self = .keys([])
        case .procedure, .changeLibraries, .transfer, .resetClock: self = .everything
        }
    }

    package init(readBy query: Query) {
        if !query.namesItsKeys {
            self = .everything
        } else if case .part(let read) = query {
            self.init(usedBy: read.readWriteSet)
        } else {
            self.init(usedBy: ReadWriteSet(.query(query)))
        }
    }

    private init(usedBy readWriteSet: ReadWriteSet) {
        self = readWriteSet.usesWholeDatabase ? .everything : .keys(readWriteSet.reads.union(readWriteSet.writes))
    }
}

extension Query {
    fileprivate var namesItsKeys: Bool {
        switch self {
        // A script checks any further key when it reads it.
        case .get, .read, .modifiedSlots, .script: true
        case .transaction(let transaction):
            transaction.commands.allSatisfy { if case .query(let part) = $0 { part.namesItsKeys } else { false } }
        case .part(let read):
            read.transaction.commands.allSatisfy { command in
                guard case .query(let part) = command else { return false }
                // A coordinator names the key of each collection that it reads.
                return if case .elements = part { true } else { part.namesItsKeys }
            }
        default: false
        }
    }
}
