import DecreeRESP
import DecreeSharding
import Synchronization

/// The role that `ROLE` and `INFO` report to one connection.
///
/// Every node takes writes. But StackExchange.Redis writes to any node that calls itself a primary, and other libraries drop a replica that does. So while
/// a host asks a Sentinel port for replicas, all nodes but its primary tell it that they are replicas. StackExchange.Redis sends a replica no writes, so
/// it is an *audience* of its own: another library on its host must not change what it sees.
struct SentinelRoles {
    struct ConnectionState {
        /// The audiences whose leases this connection to the Sentinel port keeps up.
        fileprivate var audiences: Set<String> = []
        /// What a library that remembers the role has been told.
        fileprivate var wasReplica: Bool?
    }

    private let gateway: Gateway
    private let client: ClientState

    init(_ gateway: Gateway, _ client: ClientState) {
        self.gateway = gateway
        self.client = client
    }

    /// The library asks for the role again only on a new connection. For that reason, Redis's Sentinel closes connections too.
    var isOutdated: Bool { client.sentinel.wasReplica.map { $0 != (otherPrimary != nil) } ?? false }

    func askedForReplicas(isStackExchange: Bool = false) {
        guard client.entrance == .sentinel else { return }
        client.sentinel.audiences.insert(audience(isStackExchange: isStackExchange))
        renewLeases()
    }

    func renewLeases() {
        for audience in client.sentinel.audiences { gateway.sentinelClients.change { $0.renewLease(of: audience, at: host) } }
    }

    func role() -> Action {
        guard client.entrance != .sentinel else { return .reply(SentinelPort.role(gateway)) }
        return .gathering { reply in
            tell { primary in
                guard let primary else { return reply(.array([.text("master"), .integer(0), .array([])])) }
                reply(.array([.text("slave"), .text(primary.host), .integer(Int64(primary.port)), .text("connected"), .integer(0)]))
            }
        }
    }

    /// `sections` are in lower case.
    func info(_ sections: Set<String>) -> Action {
        guard client.entrance != .sentinel else {
            // StackExchange.Redis does not give a Sentinel its name, but asks it for a section that no Sentinel has.
            if sections == ["replication"] { askedForReplicas(isStackExchange: true) }
            return .reply(.verbatim(SentinelPort.info(sections, client, gateway)))
        }
        return .gathering { reply in
            tell { primary in gateway.info.text(of: sections, gateway) { reply(.verbatim(Self.info($0, below: primary))) } }
        }
    }

    private var host: String { gateway.options.sentinel?.host(of: client) ?? "" }

    private func audience(isStackExchange: Bool) -> String { isStackExchange ? host + "/SE.Redis" : host }

    /// Nil if this node is a primary for the client.
    private var otherPrimary: Address? {
        let audience: String = audience(isStackExchange: client.isStackExchange)
        guard client.entrance == .client, gateway.shared.sentinel.withLock({ $0.leases[audience] != nil }),
            let topology = gateway.sentinelClients.knownTopology(for: client), topology.primary.node != topology.own.node
        else { return nil }
        return topology.primary.client
    }

    private func tell(_ body: @escaping (_ primary: Address?) -> Void) {
        guard client.isStackExchange, gateway.options.sentinel?.nodes.contains(where: { $0.sentinel != nil }) == true else {
            return body(otherPrimary)
        }
        gateway.sentinelClients.whenStarted {
            let primary: Address? = otherPrimary
            client.sentinel.wasReplica = primary != nil
            body(primary)
        }
    }

    private static func info(_ text: String, below primary: Address?) -> String {
        guard let primary else { return text }
        let lines: String = "role:slave\r\nmaster_host:\(primary.host)\r\nmaster_port:\(primary.port)\r\nmaster_link_status:up"
        return text.replacing("\r\nrole:master", with: "\r\n" + lines)
    }
}

extension ClientState {
    /// Whether this is a data connection of StackExchange.Redis. Versions without `CLIENT SETINFO` have it in their default name.
    var isStackExchange: Bool { libraryName.hasPrefix("SE.Redis") || (version == .resp2 && name.firstRange(of: "(SE.Redis-") != nil) }
}
