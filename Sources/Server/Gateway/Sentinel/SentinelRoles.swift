import DecreeRESP
import DecreeSharding
import Synchronization

/// Decides whether `ROLE` and `INFO` tell a client that this node is a primary or a replica.
///
/// Every node accepts writes, and normally calls itself a primary. But StackExchange.Redis writes to any node that says so, and other
/// libraries refuse to use such a node as a replica. So once a client machine asks a Sentinel port for replicas, all nodes but its assigned
/// primary tell it that they are replicas. This lasts as long as a *replica-role lease*, which the open Sentinel connection renews.
///
/// The lease's key (its *audience*) is the machine's address. StackExchange.Redis gets a separate key, because it never writes to a
/// replica, and so must not be affected by another library on the same machine.
struct SentinelRoles {
    struct ConnectionState {
        /// The keys of the leases that this Sentinel connection renews while it is open. Such a lease makes all nodes but the client's
        /// primary tell the client that they are replicas.
        fileprivate var audiences: Set<String> = []
        /// Whether this connection was last told that this node is a replica. It is recorded only for the StackExchange.Redis library,
        /// which caches the role, and is nil otherwise.
        fileprivate var wasReportedAsReplica: Bool?
    }

    private let gateway: Gateway
    private let client: ClientState

    init(_ gateway: Gateway, _ client: ClientState) {
        self.gateway = gateway
        self.client = client
    }

    /// Whether this connection was told a role, primary or replica, that is no longer right. It then has to be closed, as Redis's Sentinel
    /// would do, because StackExchange.Redis asks for the role only on a new connection.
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
            // Recognize StackExchange.Redis by its request for `INFO replication`, a section that real Sentinels do not have. It sends no
            // library name to a Sentinel.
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

    /// The address of the client's primary, if this node is to tell the client that it is a replica of that one. Nil if it calls itself the
    /// primary.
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
