package import DecreeFaultVFS

/// One fault, at one disk call of one node. A sweep over all calls covers every point at which the disk can fail.
package struct PlannedFault: Hashable, Sendable {
    package enum Kind: String, CaseIterable, Hashable, Sendable {
        case error
        case full
        case powerLoss = "power-loss"

        var fault: Fault {
            switch self {
            case .error: .error
            case .full: .full
            case .powerLoss: .powerLoss
            }
        }
    }

    /// Numbered from 1.
    package let node: Int
    /// The number of the call among all kinds of calls, from the first one of the node's first process.
    package let call: Int
    package let kind: Kind

    package init(node: Int, call: Int, kind: Kind) {
        self.node = node
        self.call = call
        self.kind = kind
    }
}

/// A disk call that a node made.
package struct DiskCall: Hashable, Sendable {
    package let number: Int
    package let action: Operation.Action
    package let path: String

    /// Whether a power loss during the call may leave it half done.
    package var changesDisk: Bool { action.changesDisk }
}

extension Operation.Action {
    var changesDisk: Bool {
        switch self {
        case .write, .truncate, .sync, .syncDirectory, .delete, .makeDirectory: true
        case .open, .read: false
        }
    }
}
