import DecreeRESP

/// The reason why a user may not run a request: the command, key, channel or database that the ACL rules do not allow.
package enum ACLDenial: Hashable, Sendable {
    case command(String)
    case key([UInt8])
    case channel([UInt8])
    case database(Int64)

    /// Returns the text with which `ACL DRYRUN` describes this denial. It is the same as Redis's.
    func denialMessage(for user: String) -> String {
        switch self {
        case .command(let name): "User \(user) has no permissions to run the '\(name)' command"
        case .key(let key): "User \(user) has no permissions to access the '\(String(decoding: key, as: UTF8.self))' key"
        case .channel(let name): "User \(user) has no permissions to access the '\(String(decoding: name, as: UTF8.self))' channel"
        case .database(let number): "User \(user) has no permissions to access database \(number)"
        }
    }

    func error(for user: String) -> RequestError {
        switch self {
        case .command: RequestError("NOPERM \(denialMessage(for: user))")
        case .database: RequestError("NOPERM No permissions to access database")
        case .key: RequestError("NOPERM No permissions to access a key")
        case .channel: RequestError("NOPERM No permissions to access a channel")
        }
    }

    /// The reason and the object that `ACL LOG` shows for this denial. Keys and channels are truncated to 128 bytes.
    var aclLogFields: (reason: ACLLog.DenialReason, object: String) {
        switch self {
        case .command(let name): (.command, name)
        case .database(let number): (.database, String(number))
        case .key(let key): (.key, String(decoding: key.prefix(128), as: UTF8.self))
        case .channel(let name): (.channel, String(decoding: name.prefix(128), as: UTF8.self))
        }
    }
}
