import Paxos

/// Models messages, faults and clients.
extension Cluster {
    mutating func transmit(_ envelope: Envelope) {
        guard !random.isTrue(perThousand: faults.lostPerThousand) else { return }
        // All messages of a turn are handed over at once. A cut link drops them when they would arrive.
        deliver(envelope)
        if random.isTrue(perThousand: faults.doubledPerThousand) { deliver(envelope) }
    }

    private mutating func deliver(_ envelope: Envelope) {
        var delay = random.number(faults.delay)
        if random.isTrue(perThousand: faults.straggledPerThousand) { delay += random.number(0...3000 * Faults.millisecond) }
        queue.push(.deliver(envelope), at: time + delay)
    }

    mutating func injectFault() {
        guard hasFaults else { return }
        schedule(.fault, after: 1...2 * faults.interval)
        let index = Int(random.next() % UInt64(nodes.count))
        switch random.number(0...9) {
        case 0...2:
            do { try crash(index) } catch { record("\(error)") }
            schedule(.restart(nodes[index].node), after: 1...1500 * Faults.millisecond)
        case 3...4:
            // Cuts a node off, completely or in one direction.
            let way = random.number(0...2)
            for other in nodes.indices where other != index {
                if way != 1 { isCut[index * nodes.count + other] = true }
                if way != 2 { isCut[other * nodes.count + index] = true }
            }
            record("\(nodes[index].node) is cut off, way \(way)")
            schedule(.heal, after: 1...2000 * Faults.millisecond)
        case 5:
            // Cuts one link.
            let other = Int(random.next() % UInt64(nodes.count))
            isCut[index * nodes.count + other] = true
            isCut[other * nodes.count + index] = true
            schedule(.heal, after: 1...2000 * Faults.millisecond)
        case 6...7:
            guard nodes[index].group != nil, nodes[index].pausedUntil <= time else { return }
            let end = time + random.number(1...1500 * Faults.millisecond)
            nodes[index].pausedUntil = end
            record("\(nodes[index].node) is paused until \(end / 1_000_000) ms")
            queue.push(.resume(nodes[index].node), at: end)
        case 8:
            nodes[index].stalledUntil = time + random.number(1...2500 * Faults.millisecond)
        default: queue.push(.heal, at: time)
        }
    }

    /// Ends all faults: every node starts again, and every link works.
    mutating func calm() throws {
        hasFaults = false
        faults.stop()
        isCut = isCut.map { _ in false }
        for index in nodes.indices {
            nodes[index].stalledUntil = 0
            nodes[index].pausedUntil = 0
            if nodes[index].group == nil { try start(nodes[index].node) }
            queue.push(.resume(nodes[index].node), at: time)
        }
    }

    mutating func command() throws {
        schedule(.command, after: faults.commandInterval)
        for node in members {
            guard nodes[index(node)].pausedUntil <= time, let group = nodes[index(node)].group, group.proposalRoom > 0 else { continue }
            let count = min(Int(random.number(1...6)), group.proposalRoom)
            var commands: [[UInt8]] = []
            for _ in 0..<count {
                commandCount += 1
                commands.append(
                    withUnsafeBytes(of: commandCount.littleEndian, Array.init)
                        + Array(repeating: 7, count: Int(random.number(0...60))))
            }
            // The wall clocks of the nodes differ by seconds.
            let stamp = Stamp(rawValue: UInt64(time / Faults.millisecond + Int64(node.rawValue) * 1000 + random.number(0...50)))
            let origins = members.filter { _ in distance?.isTrue(perThousand: 400) == true }
            try feed(.proposed(commands, stamp: stamp, origins: origins), to: node)
        }
    }

    mutating func startRead() throws {
        schedule(.read, after: 1...60 * Faults.millisecond)
        for node in members {
            let index = index(node)
            guard nodes[index].pausedUntil <= time, let group = nodes[index].group, group.isReadable, reads.count < 50 else { continue }
            reads.append(
                PendingRead(
                    node: node, life: nodes[index].lifeCount, ballot: group.promised, startedLocally: nodes[index].local(time),
                    needs: checks.acknowledgedUpTo, startedAt: time))
            try feed(.confirmationWanted, to: node)
        }
        reads.removeAll { $0.startedAt + 2000 * Faults.millisecond < time }
        if random.isTrue(perThousand: hasFaults ? 2 : 0) { try feed(.handoverWanted, to: random.pick(members)) }
        try disturbHolders()
    }

    /// Nodes disagree on the setting, and leadership moves while read leases are in force.
    private mutating func disturbHolders() throws {
        guard hasFaults, settings.reads == .everywhere, distance?.isTrue(perThousand: 50) == true, let node = distance?.pick(members),
            let input = distance?.pick([Input.readsChanged(.lease), .readsChanged(.everywhere), .handoverWanted, .pauseNoticed])
        else { return }
        try feed(input, to: node)
    }
}
