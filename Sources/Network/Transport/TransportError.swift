package import DecreeSharding

/// Why the transport did not start. The cluster file is wrong, or another process has the port.
package enum TransportError: Error, Hashable, Sendable, CustomStringConvertible {
    case portInUse(Address, networkProtocol: String)
    case cannotBind(Address, networkProtocol: String, reason: String)

    package var description: String {
        switch self {
        case .portInUse(let address, let name): "peer port \(address) is in use by another process (\(name))"
        case .cannotBind(let address, let name, let reason): "peer port \(address) can't be opened (\(name)): \(reason)"
        }
    }
}
