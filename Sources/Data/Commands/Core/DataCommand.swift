package import DecreeRESP
package import DecreeRows

/// A Redis command that operates on keys: its description and its parser.
package final class DataCommand: Sendable {
    package let description: CommandDescription
    /// Parses a request whose arity was already checked. Throws `RequestError`.
    let parse: @Sendable (CommandRequest) throws -> ParsedCommand

    init(
        _ name: String, arity: Int, _ flags: [CommandDescription.Flag], keys: KeyPositions = .none, _ group: CommandDescription.Group,
        categories: [CommandDescription.Category]? = nil, tips: [CommandDescription.Tip] = [], since: String, complexity: String = "O(1)",
        _ summary: String, parse: @escaping @Sendable (CommandRequest) throws -> ParsedCommand
    ) {
        let categories = (categories ?? group.categories) + (flags.contains(.blocking) ? [.blocking] : [])
        description = CommandDescription(
            name, arity: arity, flags, keys: keys, group, categories: categories, tips: tips, since: since, complexity: complexity, summary)
        self.parse = parse
    }
}

extension [DataCommand] {
    /// Returns a list with just this command, for an operation's `commands`.
    static func single(
        _ name: String, arity: Int, _ flags: [CommandDescription.Flag], keys: KeyPositions, _ group: CommandDescription.Group,
        categories: [CommandDescription.Category]? = nil, tips: [CommandDescription.Tip] = [], since: String, complexity: String = "O(1)",
        _ summary: String, parse: @escaping @Sendable (CommandRequest) throws -> ParsedCommand
    ) -> [DataCommand] {
        [
            DataCommand(
                name, arity: arity, flags, keys: keys, group, categories: categories, tips: tips, since: since, complexity: complexity,
                summary, parse: parse)
        ]
    }
}

/// A parsed request: what to run, and how to reply.
package enum ParsedCommand: Sendable {
    /// `GET`, the most frequent read, has its own fast path.
    case get(Key)
    indirect case read(any ReadOperation, ReplyForm)
    case write(AnyWrite, ReplyForm)
    /// Waits until data is available, and then runs the wrapped command. In a transaction or a script it does not wait.
    indirect case blocking(ParsedCommand, Blocking)
    /// A read of a database's whole keyspace. Each shard answers for its own keys.
    case keyspace(KeyspaceRead, Database, ReplyForm)
    /// An immediate reply that involves no shard.
    case reply(Reply)

    static func write(_ operation: some WriteOperation, _ form: ReplyForm) -> ParsedCommand { .write(operation.typeErased, form) }

    package var operation: (any DataOperation)? {
        switch self {
        case .read(let read, _): read
        case .write(let write, _): write.operation
        case .blocking(let command, _): command.operation
        case .get, .keyspace, .reply: nil
        }
    }

    package var hasProcedureFallback: Bool {
        switch self {
        case .read(let read, _): read.hasProcedureFallback
        case .write(let write, _): write.hasProcedureFallback
        case .get, .blocking, .keyspace, .reply: false
        }
    }
}

package enum KeyspaceRead: Hashable, Sendable {
    case scan(cursor: UInt64, count: Int, pattern: Bytes?, kind: KeyKind?)
    case keys(pattern: Bytes)
    case count
    case randomKey
}

/// What a blocked client waits for.
package struct Blocking: Sendable {
    package enum Awaited: Hashable, Sendable {
        case elements(Collection.Kind)
        /// The client waits for an entry after one of these IDs, one for each key.
        case entries([StreamID])
        /// The client waits for an entry that this consumer group has not read.
        case groupEntries(Bytes)
    }

    package let keys: [Key]
    package let awaited: Awaited
    /// How long to wait; 0 for no limit.
    package let timeoutMilliseconds: Int64
}

/// Turns the outcome of an operation into its client's reply.
package struct ReplyForm: Sendable {
    private let make: @Sendable (Outcome) -> Reply?

    /// Creates a form from `make`, which returns nil for any outcome that it does not expect, including failures.
    package init(_ make: @escaping @Sendable (Outcome) -> Reply?) { self.make = make }

    /// Returns the reply for `outcome`. The outcome may come from another node, so an unexpected one fails the command instead of crashing.
    package func reply(to outcome: Outcome) -> Reply {
        if let reply = make(outcome) { return reply }
        if case .failed(let failure) = outcome { return .error(failure.errorText) }
        return .error("INDETERMINATE the outcome is not of the command's kind")
    }

    /// Returns a copy of this form that reports `failure` with a command-specific error text.
    func withErrorText(_ failure: CommandFailure, as text: @autoclosure @escaping @Sendable () -> String) -> ReplyForm {
        ReplyForm { if case .failed(failure) = $0 { .error(text()) } else { make($0) } }
    }

    package static func value(_ make: @escaping @Sendable (Bytes?) -> Reply?) -> ReplyForm {
        ReplyForm { if case .value(let value) = $0 { make(value) } else { nil } }
    }

    package static func values(_ make: @escaping @Sendable (StringList) -> Reply?) -> ReplyForm {
        ReplyForm { if case .values(let values) = $0 { make(values) } else { nil } }
    }

    package static func integer(_ make: @escaping @Sendable (Int64) -> Reply?) -> ReplyForm {
        ReplyForm { if case .integer(let number) = $0 { make(number) } else { nil } }
    }

    package static func integers(_ make: @escaping @Sendable ([Int64?]) -> Reply?) -> ReplyForm {
        ReplyForm { if case .integers(let numbers) = $0 { make(numbers) } else { nil } }
    }

    /// Returns the form for a conditional write, which replies `applied` if its condition held, and otherwise `notApplied`.
    static func applied(_ applied: Reply, else notApplied: Reply) -> ReplyForm {
        ReplyForm { if case .set(let isApplied, _) = $0 { isApplied ? applied : notApplied } else { nil } }
    }

    package static let ok = ReplyForm { if case .integer = $0 { .ok } else { $0 == .done ? .ok : nil } }
    package static let value = ReplyForm { if case .value(let value) = $0 { .string(value) } else { nil } }
    static let values: ReplyForm = .values { .strings($0) }
    static let firstValue: ReplyForm = .values { .string($0.first ?? nil) }
    static let integer: ReplyForm = .integer { .integer($0) }
    static let integers: ReplyForm = .integers { .array($0.map(Reply.number)) }
    static let firstInteger: ReplyForm = .integers { $0.count <= 1 ? .number($0.first ?? nil) : nil }
    static let okOrNull = ReplyForm { if case .set(let isApplied, _) = $0 { isApplied ? .ok : .null } else { nil } }
    static let oneOrZero: ReplyForm = .applied(.integer(1), else: .integer(0))

    /// The form of a scan's reply: the cursor and the items.
    static let page = ReplyForm {
        if case .page(let next, let items) = $0 { .array([.text(String(next)), .strings(items)]) } else { nil }
    }
}
