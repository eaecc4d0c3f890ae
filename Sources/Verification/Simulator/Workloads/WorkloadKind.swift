import DecreeReplica
import DecreeVirtualWorld

/// Clients of whole nodes that check their own answers. They know only what `docs/commands.md` promises.
class NodeWorkload {
    let space: Keyspace
    /// A random number that selects the data type, for workloads that have several.
    let variant: Int

    init(_ space: Keyspace, variant: Int) {
        self.space = space
        self.variant = variant
    }

    func start() {}
    /// Checks the final state through one node. It runs once for each node, without faults or load.
    func audit(_ program: Program, at node: SimulatedNode) throws {}
}

/// The keys of one workload.
struct Keyspace {
    unowned let run: WholeNodeRun
    let family: Int
    let database: Int
    /// Unique to the workload.
    let name: String

    func newKey(_ prefix: String) -> String { key(run.newTag(prefix)) }
    func key(_ suffix: String, family: Int? = nil) -> String { "\(ClusterPlan.letter(family ?? self.family)):\(name):\(suffix)" }

    func connection(_ program: Program, at node: SimulatedNode? = nil) -> ClientConnection {
        ClientConnection(program, database: database, at: node)
    }

    /// Starts clients that repeat `step` until the load ends. Now and then each goes to another node.
    func repeating(count: Int = 1, _ step: @escaping (Program, ClientConnection) throws -> Void) {
        run.startClient(name, count: count) { program in
            let connection = connection(program)
            while try program.think() {
                try step(program, connection)
                if program.random.isTrue(perMille: 80) { connection.close() }
            }
        }
    }
}

enum WorkloadKind: String, CaseIterable {
    case values, appends, bank, jobs, windows, leases, watches, listing, flushes, strays, libraries, users, sizes, feeds, messages, bulk
    case spans, tokens, pipelines, crossings, ageing, joins, priorities, pairs, types, order, fresh, overtaking, subscribers, moves
    case shares, pointers

    /// Databases that a single workload has to itself.
    static let (listingDatabase, flushedDatabase, countedDatabase, emptiedDatabase) = (7, 9, 11, 12)

    /// Draws a seed's workloads. There are only a few, so that they meet on the same keys and still leave the run short.
    static func drawn(for run: WholeNodeRun, _ random: inout SeededRandom) -> [NodeWorkload] {
        let weighted: [WorkloadKind] =
            [.appends, .jobs, .jobs, .spans, .spans, .tokens]
            + allCases.filter {
                ![
                    .values, .sizes, .bulk, .pipelines, .crossings, .ageing, .joins, .priorities, .pairs, .types, .order, .fresh,
                    .overtaking, .subscribers, .moves, .shares, .pointers,
                ].contains($0)
            }
        let needed: [WorkloadKind] = (run.plan.hasSmallSizes ? [.sizes] : []) + (run.wallClocks?.hasSlowOne == true ? [.leases] : [])
        let seed = run.simulation.options.seed
        var kinds: [WorkloadKind] =
            [.values, .appends] + needed + weighted.shuffled(using: &random).prefix(4)
            + (run.simulation.limits.shard.workUnitsPerStepMax < 1000 ? [.bulk] : [])
            + (random.isTrue(perMille: 300) ? [.pipelines] : [])
            + (random.isTrue(perMille: 600) ? [.crossings] : [])
        kinds.append([.ageing, .ageing, .priorities, .pairs, .joins][Int(seed % 5)])
        if seed % 4 == 3 { kinds.append(.types) }
        if seed % 4 == 0 { kinds.append(.order) }
        if seed % 3 != 0 { kinds.append(.subscribers) }
        if run.simulation.options.aimsAtDistance {
            kinds += [[.fresh], [.fresh], [.fresh], [.fresh], [.overtaking], [.overtaking], []][Int(seed % 7)]
        }
        if run.plan.hasMoves { kinds.append(.moves) }
        if seed % 3 != 1 { kinds.append(.shares) }
        if seed % 2 == 0 { kinds.append(.pointers) }
        let favourite = 1 + random.below(run.plan.familyCount - 1)
        let omitted = run.simulation.options.omissions.commands
        return kinds.enumerated().compactMap { index, kind in
            let family = random.isTrue(perMille: 650) ? favourite : random.below(run.plan.familyCount)
            let space = Keyspace(run: run, family: family, database: random.pick([0, 0, 1, 15]), name: "\(kind)\(index)")
            let variant = random.below(12)
            return omitted.contains(kind.rawValue) ? nil : kind.workload(space, variant: variant)
        }
    }

    private func workload(_ space: Keyspace, variant: Int) -> NodeWorkload {
        switch self {
        case .values: ValueWorkload(space, variant: variant)
        case .appends: AppendWorkload(space, variant: variant)
        case .bank: BankWorkload(space, variant: variant)
        case .jobs: JobWorkload(space, variant: variant)
        case .windows: WindowWorkload(space, variant: variant)
        case .leases: LeaseWorkload(space, variant: variant)
        case .watches: WatchWorkload(space, variant: variant)
        case .listing: ListingWorkload(space, variant: variant)
        case .flushes: FlushWorkload(space, variant: variant)
        case .strays: StrayWorkload(space, variant: variant)
        case .libraries: LibraryWorkload(space, variant: variant)
        case .users: UserWorkload(space, variant: variant)
        case .sizes: SizeWorkload(space, variant: variant)
        case .messages: MessageWorkload(space, variant: variant)
        case .subscribers: SubscriberWorkload(space, variant: variant)
        case .feeds: FeedWorkload(space, variant: variant)
        case .bulk: BulkWorkload(space, variant: variant)
        case .spans: CrossShardWorkload(space, variant: variant)
        case .tokens: TokenWorkload(space, variant: variant)
        case .pipelines: PipelineWorkload(space, variant: variant)
        case .ageing: AgeingWorkload(space, variant: variant)
        case .joins: JoinWorkload(space, variant: variant)
        case .priorities: PriorityWorkload(space, variant: variant)
        case .pairs: PairWorkload(space, variant: variant)
        case .types: WrongTypeWorkload(space, variant: variant)
        case .fresh: FreshWorkload(space, variant: variant)
        case .overtaking: OvertakingWorkload(space, variant: variant)
        case .moves: MoveWorkload(space, variant: variant)
        case .shares: ShareWorkload(space, variant: variant)
        case .pointers: PointerWorkload(space, variant: variant)
        case .order: OrderWorkload(space, variant: variant)
        case .crossings: CrossingWorkload(space, variant: variant)
        }
    }
}
