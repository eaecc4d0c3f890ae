import DecreeVirtualWorld

/// Takes backups continuously, during all faults and changes, and while clients keep cross-shard transactions open.
struct BackupsUnderLoad {
    let whole: WholeNodeRun

    /// The number of backups that must succeed once the cluster has all its shards.
    private static let lastCount: Int = 3

    func startClients() {
        let space = Keyspace(run: whole, family: 0, database: 0, name: "backups")
        whole.startClient(space.name, count: 3) { program in
            let connection = space.connection(program)
            while program.simulation.isUnderLoad {
                let families = Array(0..<space.run.plan.familyCount).shuffled(using: &program.random)
                let keys: [String] = families.prefix(program.random.pick([2, 2, 3])).map {
                    space.key("\(program.random.below(4))", family: $0)
                }
                _ = try connection.send(Request(.transaction, keys: keys, keys.map { ["INCR", $0] }))
                try program.sleep(milliseconds: 5...60)
            }
        }
    }

    func run(_ program: Program, while applying: Program) throws {
        let backup = SimulatedBackup(program: program)
        while !applying.isFinished {
            try program.sleep(milliseconds: 200...1_500)
            if try backup.take() != nil { program.simulation.count("backup under load") }
        }
        let admin = Operator(program)
        for _ in 0..<Self.lastCount {
            try admin.insist("decree backup fails") { try backup.take() != nil }
            program.simulation.count("backup under load")
        }
    }
}
