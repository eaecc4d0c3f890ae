import DecreeVirtualWorld

/// A client replaces a function library repeatedly. Every shard must then have the new version, even one whose keys are just arriving.
final class LibraryWorkload: NodeWorkload {
    private var version = 0
    private var acknowledged: Int?
    /// Versions whose load has failed. Some shards may have them, or may still get them.
    private var partial: Set<Int> = []

    override func start() {
        space.repeating { [self] program, connection in
            if acknowledged == nil || program.random.isTrue(perMille: 300) {
                version += 1
                let source = "#!lua name=versioned\nredis.register_function('version', function() return \(version) end)"
                if try connection.send(Request(keyless: ["FUNCTION", "LOAD", "REplace", source])).isDone {
                    acknowledged = version
                } else {
                    partial.insert(version)
                }
            }
            guard acknowledged != nil else { return }
            let family = program.random.below(space.run.plan.familyCount)
            try check(space.connection(program).send(call(family)), family, program)
        }
    }

    private func call(_ family: Int) -> Request {
        let key = space.key("any", family: family)
        return Request(.plain, keys: [key], [["FCALL", "version", "1", key]])
    }

    private func check(_ response: Response, _ family: Int, _ program: Program) throws {
        guard let found = response.value.number else { return }
        try program.expect(
            found == acknowledged || partial.contains(found),
            "libraries: version \(acknowledged ?? 0) was loaded, and family \(ClusterPlan.letter(family)) runs \(found)")
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        guard acknowledged != nil else { return }
        let connection = space.connection(program, at: node)
        for family in 0..<space.run.plan.familyCount { try check(connection.insist(call(family)), family, program) }
    }
}
