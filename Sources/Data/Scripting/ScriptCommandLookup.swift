package import DecreeCommands
package import DecreeRESP
package import DecreeRows
package import DecreeShardState

/// The interface through which scripts use the gateway's command table and ACLs.
package protocol ScriptCommandLookup: AnyObject, Sendable {
    /// Returns the description of the top-level command with this name, or nil if it is unknown.
    func description(of name: UnsafeRawBufferPointer) -> CommandDescription?
    /// Returns the flags and role of the request's command or subcommand, or nil if it is unknown. Throws for invalid arguments.
    func command(of arguments: Arguments) throws(RequestError) -> (flags: [CommandDescription.Flag], role: ScriptCallKind?)?
    /// Returns the ACL error, or nil if the user may send the request. With `logs`, a denial is added to the ACL log.
    func denial(of arguments: Arguments, in database: Database, user: String, logs: Bool) -> RequestError?
    /// Answers a command that needs the node's state but no keys, such as `INFO` or `PUBSUB`.
    func reply(to arguments: Arguments) -> Reply
    /// Formats a script's command as a line of `MONITOR` output, without the timestamp.
    func monitorLine(of arguments: Arguments, in database: Database) -> String
    /// Returns how many subscribers would receive the message now.
    func receiverCount(of publication: Publication) -> Int
}

/// How a command is executed when a script, or a transaction that the leader runs, calls it.
package enum ScriptCallKind: Sendable {
    case data(DataCommand)
    case evaluate(Script.Reference)
    case callFunction(isReadOnly: Bool)
    case select
    case publish(isSharded: Bool)
    /// The node that runs the script answers from its own state, as for `INFO`.
    case answeredByNode
    /// The command needs neither rows nor a connection.
    case reply(@Sendable (Arguments, CommandParser) -> Reply)
}

extension Database {
    /// The database that a `SELECT` request names.
    package init(selectedBy arguments: Arguments) throws(RequestError) {
        guard let database = Database(try arguments.number(at: 1)) else { throw .noDatabase }
        self = database
    }
}

extension RequestError {
    package static let noScript = RequestError("NOSCRIPT No matching script. Please use EVAL.")
}
