import DecreeCommands
import DecreeRESP
import DecreeScripting
import Synchronization

/// A Redis command that the gateway supports: its metadata and its implementation. Dispatch, ACLs and the statistics all use it.
@dynamicMemberLookup
final class CommandSpecification: Sendable {
    /// Implements a command. It is called only with a number of arguments that the command's arity allows, and throws `RequestError`.
    typealias Handler<Result> = @Sendable (Arguments, ClientState, Gateway) throws -> Result

    struct Traits: OptionSet {
        let rawValue: UInt8

        /// The command runs immediately even after `MULTI`, instead of being queued.
        static let bypassesMultiQueue = Traits(rawValue: 1)
        /// The command is allowed for a RESP2 client that has subscribed. Most commands are not, since such a client can't tell their
        /// replies from messages.
        static let isAllowedToSubscribers = Traits(rawValue: 2)
        /// The command's first argument is a Pub/Sub channel, which the client's ACL rules have to allow.
        static let firstArgumentIsChannel = Traits(rawValue: 4)
        static let argumentsAreChannels = Traits(rawValue: 8)
        static let argumentsAreChannelPatterns = Traits(rawValue: 16)
        /// The command is `GET`, which has a fast path that skips the parsing of arguments.
        static let isGetCommand = Traits(rawValue: 32)
    }

    let description: CommandDescription
    /// The definition of a command that works on keys. Nil for a command that the gateway implements itself.
    let dataCommand: DataCommand?
    /// The gateway's own implementation of the command. Nil for a command on keys (see `dataCommand`), and for one that only groups
    /// subcommands.
    let handler: Handler<Action>?
    /// An optional function that returns what `EXEC` does for this command. It is called when the command is queued, and again at `EXEC`.
    /// Without a step from this function, `handler` runs after the commit, and the client's later requests have to wait until then. So
    /// commands that applications often pipeline in transactions define it.
    let makeTransactionStep: Handler<QueuedTransaction.ExecStep?>?
    let traits: Traits
    /// How the command is carried out when a script calls it. Nil if scripts can't call it.
    let scriptCallKind: ScriptCallKind?
    let subcommands: [CommandSpecification]
    /// The command's number among all commands and subcommands, by which the statistics are indexed.
    let statisticsIndex: Int = CommandSpecification.nextStatisticsIndex.add(1, ordering: .relaxed).oldValue

    private static let nextStatisticsIndex = Atomic<Int>(0)

    init(_ data: DataCommand) {
        (description, self.dataCommand, scriptCallKind) = (data.description, data, .data(data))
        handler = nil
        makeTransactionStep = nil
        traits = data.description.name == "get" ? .isGetCommand : []
        subcommands = []
    }

    init(
        _ name: String, arity: Int, _ flags: [CommandDescription.Flag], keys: KeyPositions = .none, _ group: CommandDescription.Group,
        categories: [CommandDescription.Category]? = nil, tips: [CommandDescription.Tip] = [], since: String, complexity: String = "O(1)",
        _ summary: String, subcommands: [CommandSpecification] = [], traits: Traits = [], scriptCallKind: ScriptCallKind? = nil,
        makeTransactionStep: Handler<QueuedTransaction.ExecStep?>? = nil, handler: Handler<Action>?
    ) {
        description = CommandDescription(
            name, arity: arity, flags, keys: keys, group, categories: categories, tips: tips, since: since, complexity: complexity, summary)
        dataCommand = nil
        self.handler = handler
        self.makeTransactionStep = makeTransactionStep
        self.traits = traits
        self.scriptCallKind = scriptCallKind
        self.subcommands = subcommands
    }

    /// Makes a command that only groups subcommands, such as `OBJECT`. Its subcommands are `own`, plus those in `Catalog` that work on
    /// keys, such as `OBJECT ENCODING`.
    convenience init(
        container name: String, _ group: CommandDescription.Group, since: String, _ summary: String, _ own: [CommandSpecification]
    ) {
        let data = Catalog.commands.filter { $0.description.name.hasPrefix(name + "|") }.map { CommandSpecification($0) }
        self.init(name, arity: -2, [], group, categories: [], since: since, summary, subcommands: data + own, handler: nil)
    }

    static func makeHelpSubcommand(
        _ name: String, _ group: CommandDescription.Group, categories: [CommandDescription.Category] = [], since: String = "5.0.0"
    ) -> CommandSpecification {
        CommandSpecification(
            "\(name)|help", arity: 2, [.loading, .stale], group, categories: categories, since: since, "Returns what the subcommands do."
        ) { _, _, _ in
            var lines = ["\(name.uppercased()) <subcommand> [<arg> ...]. Subcommands are:"]
            for command in CommandTable.findByFullName(name)?.subcommands ?? [] {
                lines += [command.subcommandName.uppercased(), "    " + command.summary]
            }
            return .reply(.array(lines.map { .simple($0) }))
        }
    }

    subscript<Value>(dynamicMember path: KeyPath<CommandDescription, Value>) -> Value { description[keyPath: path] }

    func acceptsArgumentCount(_ argumentCount: Int) -> Bool { description.acceptsArgumentCount(argumentCount) }

    func usedKeys(_ arguments: Arguments) -> RequestKeys { RequestKeys(description, dataCommand, arguments) }

    func usedChannels(_ arguments: Arguments) -> (indexes: Range<Int>, isPattern: Bool) {
        if traits.contains(.firstArgumentIsChannel) { return (1..<2, false) }
        return (
            traits.isDisjoint(with: [.argumentsAreChannels, .argumentsAreChannelPatterns]) ? 0..<0 : 1..<arguments.count,
            traits.contains(.argumentsAreChannelPatterns)
        )
    }

    /// The last part of a subcommand's name: `setname` of `client|setname`.
    var subcommandName: Substring { description.name.split(separator: "|").last ?? "" }
}

extension [CommandDescription.Flag] {
    static let noscriptLoadingStale: Self = [.noscript, .loading, .stale]
    static let adminCommandFlags: Self = [.admin] + noscriptLoadingStale
    static let loadingStaleFast: Self = [.loading, .stale, .fast]
    /// The flags of a command that a client may send before it has authenticated, and while the server is busy.
    static let allowedBeforeAuthentication: Self = noscriptLoadingStale + [.fast, .noAuth, .allowBusy]
}
