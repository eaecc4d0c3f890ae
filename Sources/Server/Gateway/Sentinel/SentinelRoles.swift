import DecreeRESP
import DecreeSharding
import Synchronization

/// Decides whether `ROLE` and `INFO` tell one connection that this node is a primary or a replica.
///
/// Every node accepts writes. But StackExchange.Redis writes to any node that calls itself a primary, and other libraries drop a replica
/// that does. So while a host asks a Sentinel port for replicas, all nodes but its primary tell it that they are replicas. This is tracked
/// by a lease for each *audience*, which is normally a client host. StackExchange.Redis sends a replica no writes, so its connections are a
/// separate audience: another library on its host must not change what it sees.
struct SentinelRoles {
    struct ConnectionState {
        /// The audiences whose leases are renewed for as long as this connection to the Sentinel port is open.
        fileprivate var audiences: Set<String> = []
        /// Whether StackExchange.Redis, which caches the role, was last told that this node is a replica. Nil if no role was recorded.
        fileprivate var wasReportedAsReplica: Bool?
    }

    private let gateway: Gateway
    private let client: ClientState

    init(_ gateway: Gateway, _ client: ClientState) {
        self.gateway = gateway
        self.client = client
    }

    /// Whether the role that this connection was told has changed since. The connection then has to be closed, as Redis's Sentinel also
    /// does, because the library asks for the role again only on a new connection.
    var isReportedRoleOutdated: Bool { client.sentinelState.wasReportedAsReplica.map { $0 != (primaryIfReplica != nil) } ?? false }

    func recordRequestForReplicas(isStackExchange: Bool = false) {
        guard client.listenerKind == .sentinel else { return }
        client.sentinelState.audiences.insert(audience(isStackExchange: isStackExchange))
        renewLeases()
    }

    func renewLeases() {
        for audience in client.sentinelState.audiences { gateway.sentinelClients.updateState { $0.renewLease(of: audience, at: host) } }
    }

    func answerRole() -> Action {
        guard client.listenerKind != .sentinel else { return .reply(SentinelPort.roleReply(gateway)) }
        return .gathering { reply in
            reportRole { primary in
                guard let primary else { return reply(.array([.text("master"), .integer(0), .array([])])) }
                reply(.array([.text("slave"), .text(primary.host), .integer(Int64(primary.port)), .text("connected"), .integer(0)]))
            }
        }
    }

    /// Answers `INFO` with the role that this client should see. The names in `sections` must be in lower case.
    func answerInfo(_ sections: Set<String>) -> Action {
        guard client.listenerKind != .sentinel else {
            // Recognize StackExchange.Redis by this request: it does not send a Sentinel its name, but asks for `replication`, a section
            // that no Sentinel has.
            if sections == ["replication"] { recordRequestForReplicas(isStackExchange: true) }
            return .reply(.verbatim(SentinelPort.infoText(sections, client, gateway)))
        }
        return .gathering { reply in
            reportRole { primary in
                gateway.info.text(of: sections, gateway) { reply(.verbatim(Self.rewritingRole($0, asReplicaOf: primary))) }
            }
        }
    }

    private var host: String { gateway.options.sentinel?.host(of: client) ?? "" }

    private func audience(isStackExchange: Bool) -> String { isStackExchange ? host + "/SE.Redis" : host }

    /// The address of the primary whose replica this node claims to be. Nil if this node presents itself to the client as a primary.
    private var primaryIfReplica: Address? {
        let audience: String = audience(isStackExchange: client.isStackExchange)
        guard client.listenerKind == .client, gateway.shared.sentinel.withLock({ $0.leases[audience] != nil }),
            let topology = gateway.sentinelClients.knownTopology(for: client), topology.primary.node != topology.ownMember.node
        else { return nil }
        return topology.primary.clientAddress
    }

    private func reportRole(_ body: @escaping (_ primary: Address?) -> Void) {
        guard client.isStackExchange, gateway.options.sentinel?.nodes.contains(where: { $0.sentinel != nil }) == true else {
            return body(primaryIfReplica)
        }
        gateway.sentinelClients.whenStarted {
            let primary: Address? = primaryIfReplica
            client.sentinelState.wasReportedAsReplica = primary != nil
            body(primary)
        }
    }

    private static func rewritingRole(_ text: String, asReplicaOf primary: Address?) -> String {
        guard let primary else { return text }
        let lines: String = "role:slave\r\nmaster_host:\(primary.host)\r\nmaster_port:\(primary.port)\r\nmaster_link_status:up"
        return text.replacing("\r\nrole:master", with: "\r\n" + lines)
    }
}

extension ClientState {
    /// Whether this is a data connection of StackExchange.Redis. Versions that do not send `CLIENT SETINFO` are recognized by their default
    /// connection name.
    var isStackExchange: Bool {
        libraryName.hasPrefix("SE.Redis") || (protocolVersion == .resp2 && name.firstRange(of: "(SE.Redis-") != nil)
    }
}
