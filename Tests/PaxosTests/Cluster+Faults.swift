import DecreePaxos
import DecreeVirtualWorld

/// Models faults and clients.
extension Cluster: FaultSource {
    func later(_ range: ClosedRange<Int64>, _ body: @escaping () -> Void) {
        schedule(at: time + random.milliseconds(range).nanoseconds) { if $0.hasFaults { body() } }
    }

    func injectFault() throws {
        guard hasFaults else { return }
        schedule(after: 1...2 * faults.interval) { try $0.injectFault() }
        let index = Int(random.next() % UInt64(nodes.count))
        switch random.number(0...8) {
        case 0...2:
            try crash(index)
            schedule(after: 1...1500 * Faults.millisecond) { try $0.start($0.members[index]) }
        case 3...5:
            // The cores send only datagrams.
            let kind = random.pick(FaultKind.ofLinks.filter { $0 != .connectionCut && $0 != .brokenConnection })
            let other = random.pick(members.filter { $0 != members[index] })
            record("\(kind.rawValue): \(members[index]), \(other)")
            strikeNetwork(kind, members[index], other)
        case 6...7:
            guard nodes[index].group != nil, nodes[index].pausedUntil <= time else { return }
            let end = time + random.number(1...1500 * Faults.millisecond)
            nodes[index].pausedUntil = end
            record("\(nodes[index].node) is paused until \(end / 1_000_000) ms")
            schedule(at: end) { try $0.resume(index) }
        default: nodes[index].stalledUntil = time + random.number(1...2500 * Faults.millisecond)
        }
    }

    /// Ends all faults: every node starts again, and every link works.
    func calm() throws {
        hasFaults = false
        faults.stop()
        network.heal()
        network.quieten()
        for index in nodes.indices {
            nodes[index].stalledUntil = 0
            nodes[index].pausedUntil = 0
            if nodes[index].group == nil { try start(nodes[index].node) }
            schedule(at: time) { try $0.resume(index) }
        }
    }

    func command() throws {
        schedule(after: faults.commandInterval) { try $0.command() }
        for node in members {
            guard nodes[index(node)].pausedUntil <= time, let group = nodes[index(node)].group, group.proposalCapacity > 0 else { continue }
            let count = min(Int(random.number(1...6)), group.proposalCapacity)
            var commands: [[UInt8]] = []
            for _ in 0..<count {
                commandCount += 1
                commands.append(
                    withUnsafeBytes(of: commandCount.littleEndian, Array.init)
                        + Array(repeating: 7, count: Int(random.number(0...60))))
            }
            // The wall clocks of the nodes differ by seconds.
            let stamp = Stamp(rawValue: UInt64(time / Faults.millisecond + Int64(node.rawValue) * 1000 + random.number(0...50)))
            let origins = members.filter { _ in distance?.isTrue(perMille: 400) == true }
            try feed(.proposed(commands, stamp: stamp, origins: origins), to: node)
        }
    }

    func startRead() throws {
        schedule(after: 1...60 * Faults.millisecond) { try $0.startRead() }
        for node in members {
            let index = index(node)
            guard nodes[index].pausedUntil <= time, let group = nodes[index].group, group.isReadable, reads.count < 50 else { continue }
            reads.append(
                PendingRead(
                    node: node, life: nodes[index].lifeCount, ballot: group.promised, startedLocally: nodes[index].local(time),
                    needs: checks.acknowledgedUpTo, startedAt: time))
            try feed(.leadershipCheckWanted, to: node)
        }
        reads.removeAll { $0.startedAt + 2000 * Faults.millisecond < time }
        if random.isTrue(perMille: hasFaults ? 2 : 0) { try feed(.handoverWanted, to: random.pick(members)) }
        try disturbHolders()
    }

    /// Nodes disagree on the setting, and leadership moves while read leases are in force.
    private func disturbHolders() throws {
        guard hasFaults, settings.reads == .everywhere, distance?.isTrue(perMille: 50) == true, let node = distance?.pick(members),
            let input = distance?.pick([
                Input.readModeChanged(.lease), .readModeChanged(.everywhere), .handoverWanted, .machinePauseDetected,
            ])
        else { return }
        try feed(input, to: node)
    }
}
