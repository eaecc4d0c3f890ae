package import DecreePaxos
package import DecreeReplica
package import DecreeSharding

/// Texts for a node's log: a replica's elections, its group's bootstrapping and members, and problems with tables and snapshots.
package enum NoticeText {
    private static func disputeText(_ dispute: TableDispute, _ cluster: ClusterDescription) -> String {
        dispute.reportedHashes.map { cluster.node($0.node)?.name ?? "\($0.node)" }.joined(separator: " AND ")
    }

    package static func of(_ problem: ShardProblem, _ cluster: ClusterDescription) -> String {
        switch problem {
        case .tableDiffersFromQuorum(let node, let slot):
            """
            THE TABLE OF \(cluster.node(node)?.name ?? "\(node)") DIFFERS from those of a quorum at slot \(slot): it went wrong there, \
            takes itself out of service, and is rebuilt
            """
        case .tablesDifferWithoutQuorum(let dispute):
            """
            THE TABLES OF \(disputeText(dispute, cluster)) DIFFER at slot \(dispute.slot), and no majority has the same: nobody can tell \
            which is right; compare them with sqlite3, then run decree trust --node with the name of the node whose table is right
            """
        case .snapshotDiffersFromPeers(let slot, let isByQuorum):
            isByQuorum
                ? "a majority had other rows at slot \(slot) than this replica's table: it went wrong, and is made again"
                : "others had other rows at slot \(slot) than this replica's table: nobody gets a snapshot of it"
        case .releaseTooOldForSnapshot(let node):
            """
            \(cluster.node(node)?.name ?? "\(node)") needs a snapshot, and its release can't read this one's: it gets one from a node of its \
            own release, or once it has been upgraded
            """
        case .expiryClockAheadOfWallClocks(let lead):
            "the shard's time is \(ClusterStatus.consequenceText(ofClockLead: lead)). \(ClusterStatus.clockAdvice)"
        case .noDiskSpaceForSnapshot(let shortage): "the disk needs \(shortage) for a snapshot, which a backup or a replica waits for"
        case .snapshotRefused(let slot, let text): "the snapshot at slot \(slot) was refused, another is fetched: \(text)"
        }
    }

    /// The advice for a directory that was rolled back to an earlier state.
    package static func olderCopy(rememberedBy node: NodeID, _ cluster: ClusterDescription) -> String {
        """
        its directory is an older copy: \(cluster.node(node)?.name ?? "\(node)") remembers more of it than it holds; stop the node, move this \
        shard's directory away and keep it, start the node, and run decree replace
        """
    }

    package static func of(_ notice: Notice, _ cluster: ClusterDescription) -> String {
        func name(_ node: NodeID) -> String { cluster.node(node)?.name ?? "\(node)" }
        func name(_ ballot: Ballot) -> String { "ballot \(ballot.round).\(name(ballot.node))" }
        func milliseconds(_ span: TimeSpan) -> String { "\(Int(span.milliseconds)) ms" }
        func text(_ reason: StepDownReason) -> String {
            switch reason {
            case .handedOver(let node): "handed over to \(name(node))"
            case .higherBallot(let ballot, let node): "\(name(node)) knows \(name(ballot))"
            case .ledgerStalled(let span): "the ledger has not synced for \(milliseconds(span))"
            case .tableStalled(let span): "the table has not applied anything for \(milliseconds(span))"
            case .noQuorum(let span): "no quorum has answered for \(milliseconds(span))"
            case .newConfiguration: "the members of a new configuration have to be asked first"
            case .recoveryWindowFull: "more slots were reported than may be open at once"
            }
        }
        func text(_ reason: NonMemberReason) -> String {
            switch reason {
            case .otherIncarnationKnown(let node) where cluster.settings.replacement == .automatic:
                "\(name(node)) is in a group that knows another incarnation of it: its leader takes an empty replica instead"
            case .otherIncarnationKnown(let node): "\(name(node)) is in a group that knows another incarnation of it: run decree replace"
            case .notInConfiguration(let node):
                "\(name(node)) is in a group of which this node is not a member: decree apply adds it, or removes this replica"
            case .ledgerLacksGroup(let node):
                """
                \(name(node)) is in a group that its ledger knows nothing of: stop the node, move this shard's directory away and keep it, \
                start the node, and run decree replace
                """
            case .olderCopy(let evidence, let node): "\(olderCopy(rememberedBy: node, cluster)) (it lacks \(text(evidence)))"
            }
        }
        func text(_ evidence: RollbackEvidence) -> String {
            switch evidence {
            case .start(let boot): "start \(boot)"
            case .ballot(let ballot): "\(name(ballot))"
            case .acknowledgement(let slot): "slot \(slot), which it has acknowledged"
            }
        }
        func text(_ refusal: ReplacementRefusal) -> String {
            switch refusal {
            case .doesNotLead: "this replica does not lead, or not yet"
            case .isLeaderOrNotMember: "it is not another member of this group"
            case .hasNoNewcomer: "no new directory of it has been heard of: start it with an empty one first, and keep the former one"
            case .memberMayBeAlive: "the member that it would replace may be alive: ask again once it has been silent for a while"
            case .isTooOld(let level): "its release does not know feature level \(level): upgrade it to \(level.release) first"
            case .changeInFlight: "another change of members is in progress"
            case .slotWindowIsFull: "too many slots are open: ask again"
            case .tooManyWitnesses: "the witnesses alone would be a majority"
            }
        }
        func text(_ answer: ReplacementAnswer) -> String {
            switch answer {
            case .proposed(let incarnation): "its new directory (incarnation \(incarnation)) becomes a learner"
            case .refused(let refusal): "refused: \(text(refusal))"
            }
        }
        return switch notice {
        case .waitingFor(let nodes): "the bootstrap waits until \(nodes.map(name).joined(separator: ", ")) can be reached"
        case .groupBootstrapped: "the bootstrap is complete: from now on a majority is enough"
        case .isNotMember(let reason): "this replica is not a member of its group and does not vote: \(text(reason))"
        case .isCandidate(let ballot): "stands for election with \(name(ballot))"
        case .leads(let ballot): "leads with \(name(ballot))"
        case .throttlingWrites(let node): node.map { "slows writes down, so that \(name($0)) catches up" } ?? "no longer slows writes down"
        case .steppedDown(let ballot, let reason): "no longer leads with \(name(ballot)): \(text(reason))"
        case .follows(let node, let ballot): "follows \(name(node)), \(name(ballot))"
        case .handsOver(let node): "hands leadership over to \(name(node))"
        case .diskChanged(let time?): "the disk is slow: a sync takes \(milliseconds(time)); a node with a faster disk leads if it can"
        case .diskChanged(nil): "the disk is no longer slow"
        case .peerIsBetterConnected(let node, let count, let own):
            "\(name(node)) has TCP connections with \(count) voters, itself included, and this node with \(own): leadership goes there"
        case .membersWanted(let nodes, let refusal):
            "members \(nodes.map(name).joined(separator: ", ")) are wanted" + (refusal.map { ", refused: \(text($0))" } ?? "")
        case .changesMembers(let members):
            "the members become \(members.map { name($0.node) + ($0.isVoter ? "" : " (learner)") }.joined(separator: ", "))"
        case .replacement(let node, let answer): "replacement of \(name(node)): \(text(answer))"
        case .raisingFeatureLevel(let level): "every member supports feature level \(level): the group uses it from now on"
        case .promotingLearner(let node): "\(name(node)) has caught up, and is promoted to a voter"
        case .snapshotNeeded(let slot): "no log holds what this replica lacks: it waits for a snapshot at slot \(slot) or above"
        case .snapshotInstalled(let slot): "the table is that of a snapshot at slot \(slot)"
        case .logTooLarge(let node, let slot):
            "the log has reached log-bytes, and \(name(node)), which needs it from slot \(slot) on, has to take a newer snapshot"
        case .joined: "this replica has become a member of its group"
        case .cannotBootstrap(let blocker): "the bootstrap can't finish: \(of(blocker, name: name)); decree status says what to do"
        case .peerHasOtherOrigin(let node): "\(name(node)) was restored from another backup, or from none: the group can't bootstrap"
        }
    }

    static func of(_ blocker: BootstrapBlocker, name: (NodeID) -> String) -> String {
        switch blocker {
        case .lostMembers(let nodes): lostFoundingMembersText(nodes.map(name))
        case .memberListDiffers(let node): "a replica was lost during the bootstrap, and \(name(node)) has stored other first members"
        case .tooManyWitnesses: "most replicas were made as witnesses, under different cluster files"
        }
    }

    static func lostFoundingMembersText(_ names: [String]) -> String {
        "the first replicas on \(NameList.text(names)) are lost, and the others are no majority"
    }
}
