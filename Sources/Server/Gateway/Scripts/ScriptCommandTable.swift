import DecreeCommands
import DecreeRESP
import DecreeRows
package import DecreeScripting
import DecreeShardState
package import DecreeSharding
import Synchronization

/// Lets the script engine look up the commands that scripts call, and checks those calls against the ACLs.
final class ScriptCommandTable: ScriptCommandLookup {
    /// Wraps a weak reference, because a `Sendable` class can't have a `weak var`, and Swift before 6.2.3 has no `weak let`.
    private struct WeakReference {
        weak var state: SharedGatewayState?
    }

    private let users: Users
    private let shared: WeakReference
    /// Records a call that the ACLs have denied. It is called on the thread that runs scripts.
    private let logACLDenial: @Sendable (ACLDenial, _ user: String) -> Void

    init(
        users: Users = .unrestricted, shared: SharedGatewayState? = nil,
        logACLDenial: @escaping @Sendable (ACLDenial, String) -> Void = { _, _ in }
    ) {
        self.users = users
        self.shared = WeakReference(state: shared)
        self.logACLDenial = logACLDenial
    }

    func description(of name: UnsafeRawBufferPointer) -> CommandDescription? { CommandTable.find(name)?.description }

    func command(of arguments: Arguments) throws(RequestError) -> (flags: [CommandDescription.Flag], role: ScriptCallKind?)? {
        try CommandTable.command(of: arguments).map { ($0.description.flags, $0.scriptCallKind) }
    }

    func reply(to arguments: Arguments) -> Reply {
        if arguments.isWord(0, "WAIT") || arguments.isWord(0, "WAITAOF") { return ConnectionCommands.replyToWaitCommandInScript(arguments) }
        guard let shared = shared.state else { return .error("ERR This Redis command is not allowed from script") }
        return arguments.isWord(0, "INFO")
            ? .verbatim(ConstantInfoFields.infoTextInsideScripts(shared.settings.clusterMode))
            : PubSubCommands.pubSubSubcommandReply(to: arguments, shared)
    }

    func monitorLine(of arguments: Arguments, in database: Database) -> String {
        Gateway.monitorLine(of: arguments, in: database, from: "lua")
    }

    func receiverCount(of publication: Publication) -> Int {
        guard let shared = shared.state else { return 0 }
        return shared.clients.withLock {
            $0.subscriptions.matchingSubscribers(of: publication.topic).reduce(0) { $0 + $1.subscribers.count }
        }
    }

    func denial(of arguments: Arguments, in database: Database, user name: String, logs: Bool) -> RequestError? {
        guard let command = try? CommandTable.command(of: arguments) else { return .syntax }
        // Deny every command if this node does not know the script's user. That can happen when its list of users is out of date.
        guard let user = users[name] else { return ACLDenial.command(command.name).error(for: name) }
        guard let denial = user.denial(of: command, arguments, in: database) else { return nil }
        if logs { logACLDenial(denial, name) }
        return denial.error(for: name)
    }
}

extension ScriptEngine {
    package func setACLUsers(
        _ users: Users, of shared: SharedGatewayState? = nil, denied: @escaping @Sendable (ACLDenial, _ user: String) -> Void
    ) {
        use(ScriptCommandTable(users: users, shared: shared, logACLDenial: denied))
    }

    package convenience init(
        cluster: ClusterDescription, limits: GatewayLimits = GatewayLimits(), wallClockMicroseconds: @escaping @Sendable () -> UInt64,
        log: @escaping @Sendable (String) -> Void = { _ in }, thread: (any ScriptThread)? = nil,
        random: @escaping @Sendable () -> UInt64 = { .random(in: .min ... .max) }
    ) {
        var limits = limits
        limits.raiseToFitLargestValues(cluster.settings)
        let parser = CommandParser(cluster.settings, limits, wallClockMicroseconds: wallClockMicroseconds, random: random)
        self.init(
            cluster: cluster, parser: parser, commands: ScriptCommandTable(), keysCommandResultsMax: limits.keysCommandResultsMax, log: log,
            thread: thread)
    }
}
