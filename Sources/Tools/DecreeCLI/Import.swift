import ArgumentParser
import DecreeClient
import DecreeClusterFile
import DecreeImport

struct Import: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Copy the data of Redis or Valkey into a cluster: from its files, or from the running server and then its changes.",
        discussion: """
            The command can be interrupted at any time. Run it again with the same --data to go on. A running source is followed until you \
            stop its clients and run the command with --cut-over. A server that forbids PSYNC is read by SCAN and DUMP. \
            The source's password comes from DECREE_SOURCE_PASSWORD.
            """)

    @Option(
        help: ArgumentHelp("An RDB file, an AOF or its directory, or redis://[USER@]HOST:PORT.", valueName: "source"), completion: .file())
    var from: String

    @OptionGroup var connection: Connection

    @Flag(help: "Only list what the cluster can't import.")
    var plan: Bool = false

    @Flag(help: "Only compare the source with the cluster. Exits with 1 if they differ.")
    var check: Bool = false

    @Flag(help: "Finish once the source takes no more writes and the cluster has them all. This also ends an import that is running.")
    var cutOver: Bool = false

    @Flag(help: "With --cut-over: the source is gone, so finish with the changes received so far.")
    var withoutSource: Bool = false

    @Flag(help: "Give up an import, also one whose --data is lost. The keys that it has written stay, and get their TTLs.")
    var abandon: Bool = false

    @Flag(help: "First delete all keys and functions of the cluster, and start over.")
    var flush: Bool = false

    @Flag(help: "Keep the keys that the cluster has. One of the same name is replaced if the source's snapshot has it.")
    var merge: Bool = false

    @Flag(help: "With --merge or --abandon: cover all primaries of the Redis Cluster, and not only the named node.")
    var allPrimaries: Bool = false

    @Flag(help: "Name the keys and commands that the cluster can't take, and go on without them.")
    var skipUnsupported: Bool = false

    @Option(help: "A directory for the import's progress, and for the snapshot and changes of a running source.", completion: .directory)
    var data: String = "decree-import"

    @Option(
        help: ArgumentHelp("How long to keep retrying while the cluster is unavailable. By default 120.", valueName: "seconds"),
        transform: OptionValue.seconds)
    var wait: Int = 120

    @Option(help: ArgumentHelp("The CA certificate of a source that uses TLS.", valueName: "authority.pem"))
    var sourceTls: String?

    @Option(help: ArgumentHelp("A certificate for the source, with its key in name.key or in the same file.", valueName: "name.pem"))
    var sourceCertificate: String?

    @OptionGroup var log: LogOptions

    func validate() throws {
        guard [plan, check, cutOver].count(where: \.self) <= 1 else { throw ValidationError("Give one of --plan, --check and --cut-over") }
        guard !flush || !(merge || plan || check || withoutSource) else {
            throw ValidationError("--flush does not go with --merge, --plan, --check or --without-source")
        }
        guard !abandon || !(plan || check || cutOver || flush) else {
            throw ValidationError("--abandon does not go with --plan, --check, --cut-over or --flush")
        }
        guard cutOver || !withoutSource else { throw ValidationError("--without-source needs --cut-over") }
        guard 0...86_400 ~= wait else { throw ValidationError("--wait goes from 0 to 86400") }
    }

    func run() throws {
        try log.use()
        var options = ImportOptions()
        options.cutsOver = cutOver
        options.isWithoutSource = withoutSource
        options.flushes = flush
        options.merges = merge
        options.wantsAllPrimaries = allPrimaries
        options.skipsUnsupported = skipUnsupported
        let server: SourceServer? = try SourceServer(
            url: from, password: try Secret.readEnvironment("DECREE_SOURCE_PASSWORD"), authorityPath: sourceTls,
            certificate: try sourceCertificate.map { try ClientCertificate(path: $0, keyPath: nil, hasKeyOption: false) })
        let work = try ClusterImport(
            from: server.map { .server($0) } ?? .files(from), into: connection.access, folder: data, waitSeconds: wait, options)
        if abandon { return try work.abandon() }
        guard plan || check else { return try work.run() }
        guard try plan ? work.plan() : work.check() else { throw ExitCode(1) }
    }
}
