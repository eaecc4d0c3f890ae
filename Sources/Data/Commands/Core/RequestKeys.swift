package import DecreeRESP
package import DecreeRows

/// The keys that a request uses, as the client named them. ACL checks and `COMMAND GETKEYS` use them without running the request.
package struct RequestKeys {
    package private(set) var uses: [KeyUse] = []
    /// Patterns for additional keys that the request reads.
    package private(set) var patterns: [Bytes] = []
    /// The key flags of the leading `uses`, which were found from the key positions in the command's description.
    private var describedFlags: [[KeyPositions.Access]] = []

    /// Returns Redis's key flags for `uses[index]`.
    package func flags(at index: Int) -> [KeyPositions.Access] {
        guard index >= describedFlags.count else { return describedFlags[index].filter { $0 != .variable } }
        let access = uses[index].access
        return access == .readWrite ? [.readWrite, .access, .update] : access == .write ? [.overwrite, .update] : [.readOnly, .access]
    }

    /// Finds a request's keys. `command` is nil for a command that the gateway defines. If options determine the keys, they are taken from
    /// the parsed operation. If parsing fails, the description's key positions are used: such a request never runs anyway.
    package init(_ description: CommandDescription, _ command: DataCommand?, _ arguments: Arguments) {
        let runs = description.keys.runs.filter { !$0.access.contains(.notKey) }
        let isVariable = runs.contains { $0.access.contains(.variable) || $0.followsStreamsKeyword }
        let dependsOnOptions = isVariable || description.flags.contains(.movableKeys) && !runs.contains(where: \.hasKeyCount)
        let operation = dependsOnOptions ? command.flatMap { try? CommandParser.unlimited.parse($0, arguments, in: .first).operation } : nil
        if !isVariable || operation == nil {
            for run in runs {
                uses += run.indexes(in: arguments).map { KeyUse(key: arguments.copy($0), access: run.permissions) }
                describedFlags += repeatElement(run.access, count: uses.count - describedFlags.count)
            }
        }
        guard let operation else { return }
        patterns = operation.keyPatterns.filter { $0.contains(UInt8(ascii: "*")) }
        // As in Redis, `XREADGROUP` needs only read permission.
        let streams = runs.first(where: \.followsStreamsKeyword)
        let fixed = uses
        uses += operation.keyUses.map { KeyUse(key: Database.name(of: $0.key), access: streams?.permissions ?? $0.access) }
            .filter { !fixed.contains($0) }
    }
}

extension KeyPositions.Run {
    fileprivate func indexes(in arguments: Arguments) -> [Int] {
        if followsStreamsKeyword {
            let first = (1..<arguments.count).first { arguments.isWord($0, "STREAMS") }.map { $0 + 1 } ?? arguments.count
            return Array(first..<first + (arguments.count - first) / 2)
        }
        guard hasKeyCount else {
            return Array(stride(from: first, through: last < 0 ? arguments.count + last : min(last, arguments.count - 1), by: step))
        }
        let count = Int(clamping: arguments.count > first ? arguments.integer(first) ?? 0 : 0)
        return Array(stride(from: first + 1, to: arguments.count, by: step).prefix(max(0, count)))
    }

    /// The ACL permissions that these keys need. Checking a key's existence or size needs no read permission.
    fileprivate var permissions: KeyUse.Access {
        let writes = access.contains { $0 == .insert || $0 == .update || $0 == .delete }
        return (access.contains(.access) ? KeyUse.Access.read : []).union(writes ? .write : [])
    }
}
