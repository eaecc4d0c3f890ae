import DecreeCommands
package import DecreeRESP
package import DecreeRows

extension Command {
    private static let dataCommandsByName: [String: DataCommand] = Dictionary(Catalog.commands.map { ($0.description.name, $0) }) { $1 }

    /// Parses a client's request without any limits, for the simulator and tests. A blocking command becomes its non-blocking form.
    package init(request: [Bytes], in database: Database = .first) throws(RequestError) {
        let names = request.prefix(2).map { String(decoding: $0, as: UTF8.self).lowercased() }
        let found = Self.dataCommandsByName[names.joined(separator: "|")] ?? Self.dataCommandsByName[names.first ?? ""]
        guard let found, found.description.acceptsArgumentCount(request.count) else { throw .wrongArity(names.first ?? "") }
        let parsed = try CopiedArguments(request).with { (arguments) throws(RequestError) in
            try CommandParser.unlimited.parse(found, arguments, in: database)
        }
        guard let (command, _) = parsed.command else { throw RequestError("ERR \(found.description.name) is no command for one shard") }
        self = command
    }
}
