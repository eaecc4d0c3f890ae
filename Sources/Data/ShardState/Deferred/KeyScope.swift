import DecreeCommands
package import DecreeRows

/// The keys that a read uses, or that an unapplied entry may change. It shows whether the read must wait for the entry
/// (docs/internals/distance.md, "Reads below the horizon").
package enum KeyScope: Sendable {
    case keys(KeySet)
    case everything

    /// The keys that must not be read until this entry is applied.
    package init(changedBy mutation: Mutation) {
        switch mutation {
        case .write, .shared, .transaction, .removeExpired, .watchAbsent:
            self = mutation.isFlush ? .everything : .keys(ReadWriteSet(.mutation(mutation)).writes)
        // Include the keys that are only read: a prepare locks such a key exclusively if it has a TTL.
        case .twoPhase(let step): self.init(usedBy: step.readWriteSet)
        // These affect only deferred commands, whose keys are already locked in the table or covered by an earlier entry's scope.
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
        // A script counts as naming its keys, since each undeclared key is checked when the script reads it.
        case .get, .read, .modifiedSlots, .script: true
        case .transaction(let transaction):
            transaction.commands.allSatisfy { if case .query(let part) = $0 { part.namesItsKeys } else { false } }
        case .part(let read):
            read.transaction.commands.allSatisfy { command in
                guard case .query(let part) = command else { return false }
                // `elements` has only a collection's id, but the coordinator also names that collection's key in the same read.
                return if case .elements = part { true } else { part.namesItsKeys }
            }
        default: false
        }
    }
}
