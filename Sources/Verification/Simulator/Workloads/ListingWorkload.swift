import DecreePaxos
import DecreeSharding
import DecreeVirtualWorld

/// A script takes a lock only if `KEYS`, `SCAN` or `DBSIZE` finds no holder. Scripts are atomic, so there is never more than one.
final class ListingWorkload: NodeWorkload {
    private var keys: [String] { (0..<3).map { space.key("holder\($0)") } }

    private static let counts = [
        "#redis.call('KEYS', '*')", "redis.call('DBSIZE')", "#redis.call('SCAN', 0, 'COUNT', 4000)[2]",
    ]

    override init(_ space: Keyspace, variant: Int) {
        super.init(
            Keyspace(run: space.run, family: space.family, database: WorkloadKind.listingDatabase, name: space.name), variant: variant)
    }

    override func start() {
        for key in keys {
            space.repeating { [self] program, connection in
                guard space.run.plan.maps[space.run.epoch].shards.count == 1 || program.random.isTrue(perMille: 300) else { return }
                // Clients that wait for the same moment race for the lock.
                try program.sleep(.milliseconds(200 - Int64(program.now.nanoseconds / 1_000_000 % 200)))
                let source = "if \(program.random.pick(Self.counts)) > 0 then return 0 end redis.call('SET', KEYS[1], 1) return 1"
                let response = try connection.send(
                    Request(script: source, keys: [key], features: [.allKeys, .string]))
                guard response.value.number == 1 || response.fate == .unknown else { return }
                try program.sleep(milliseconds: 0...50)
                try check(connection.send(Request(["EXISTS"] + keys)), program)
                try connection.insist(Request(["DEL", key]))
            }
        }
    }

    private func check(_ response: Response, _ program: Program) throws {
        try program.expect(
            response.value.number ?? 0 <= 1, "atomicity: \(response.value.words) scripts have found no key, and written theirs")
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        try check(space.connection(program, at: node).insist(Request(["EXISTS"] + keys)), program)
    }
}
