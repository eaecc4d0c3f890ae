import DecreeRESP
import DecreeSharding
import Synchronization

/// Decides whether `ROLE` and `INFO` tell a client that this node is a primary or a replica.
///
/// Every node accepts writes, and normally calls itself a primary. But StackExchange.Redis writes to every node that calls itself a
/// primary, and other libraries refuse to use such a node as a replica. So once a client machine asks a Sentinel port for replicas, all
/// nodes but its assigned primary tell it that they are replicas. This lasts as long as a *replica-role lease*, which the open Sentinel
/// connection renews.
///
/// The lease's key (its *audience*) is the machine's address. StackExchange.Redis gets a separate key, because it never writes to a
/// replica, and so must not be affected by another library on the same machine.
struct ClientRoleReporter {
    struct ConnectionState {
        /// The keys of the leases that this Sentinel connection renews while it is open. Such a lease makes all nodes but the client's
        /// primary tell the client that they are replicas.
        fileprivate var replicaRoleLeaseKeys: Set<String> = []
        /// Whether this connection was last told that this node is a replica. It is recorded only for the StackExchange.Redis library,
        /// which caches the role, and is nil otherwise.
        fileprivate var wasToldNodeIsReplica: Bool?
    }

    private let gateway: Gateway
    private let client: ClientState

    init(_ gateway: Gateway, _ client: ClientState) {
        self.gateway = gateway
        self.client = client
    }

    /// Whether this connection was told a role, primary or replica, that is no longer right. It then has to be closed, as Redis's Sentinel
    /// would do, because StackExchange.Redis asks for the role only on a new connection.
    var isReportedRoleOutdated: Bool {
        client.roleReportingState.wasToldNodeIsReplica.map { $0 != (reportedPrimaryAddress != nil) } ?? false
    }

    func acquireReplicaRoleLease(forStackExchangeRedis isStackExchange: Bool = false) {
        guard client.listenerKind == .sentinel else { return }
        client.roleReportingState.replicaRoleLeaseKeys.insert(replicaRoleLeaseKey(forStackExchangeRedis: isStackExchange))
        renewReplicaRoleLeases()
    }

    func renewReplicaRoleLeases() {
        for audience in client.roleReportingState.replicaRoleLeaseKeys {
            gateway.sentinelEmulation.updateState { $0.renewReplicaRoleLease(key: audience, forHost: clientHost) }
        }
    }

    func handleRoleCommand() -> Action {
        guard client.listenerKind != .sentinel else { return .reply(SentinelPortCommands.roleReply(gateway)) }
        return .asyncReply { reply in
            withReportedPrimaryAddress { primary in
                guard let primary else { return reply(.array([.text("master"), .integer(0), .array([])])) }
                reply(.array([.text("slave"), .text(primary.host), .integer(Int64(primary.port)), .text("connected"), .integer(0)]))
            }
        }
    }

    /// Answers `INFO` with the role that this client should see. The names in `sections` must be in lower case.
    func handleInfoCommand(_ sections: Set<String>) -> Action {
        guard client.listenerKind != .sentinel else {
            // Recognize StackExchange.Redis by its request for `INFO replication`, a section that real Sentinels do not have. It sends no
            // library name to a Sentinel.
            if sections == ["replication"] { acquireReplicaRoleLease(forStackExchangeRedis: true) }
            return .reply(.verbatim(SentinelPortCommands.infoText(sections, client, gateway)))
        }
        return .asyncReply { reply in
            withReportedPrimaryAddress { primary in
                gateway.info.buildInfoText(of: sections, gateway) {
                    reply(.verbatim(Self.rewritingRoleInInfoText($0, asReplicaOf: primary)))
                }
            }
        }
    }

    private var clientHost: String { gateway.options.sentinel?.clientHostAddress(of: client) ?? "" }

    private func replicaRoleLeaseKey(forStackExchangeRedis isStackExchange: Bool) -> String {
        isStackExchange ? clientHost + "/SE.Redis" : clientHost
    }

    /// The address of the primary that this node claims to replicate, in its replies to this client. Nil if this node tells the client that
    /// it is a primary itself.
    private var reportedPrimaryAddress: Address? {
        let audience = replicaRoleLeaseKey(forStackExchangeRedis: client.usesStackExchangeRedis)
        guard client.listenerKind == .client, gateway.shared.sentinel.withLock({ $0.clientHostLeaseExpiries[audience] != nil }),
            let topology = gateway.sentinelEmulation.currentTopology(for: client), topology.primary.node != topology.memberForThisNode.node
        else { return nil }
        return topology.primary.clientAddress
    }

    private func withReportedPrimaryAddress(_ body: @escaping (_ primary: Address?) -> Void) {
        guard client.usesStackExchangeRedis, gateway.options.sentinel?.nodes.contains(where: { $0.sentinel != nil }) == true else {
            return body(reportedPrimaryAddress)
        }
        gateway.sentinelEmulation.whenNodeHasStarted {
            let primary = reportedPrimaryAddress
            client.roleReportingState.wasToldNodeIsReplica = primary != nil
            body(primary)
        }
    }

    private static func rewritingRoleInInfoText(_ text: String, asReplicaOf primary: Address?) -> String {
        guard let primary else { return text }
        let lines = "role:slave\r\nmaster_host:\(primary.host)\r\nmaster_port:\(primary.port)\r\nmaster_link_status:up"
        return text.replacing("\r\nrole:master", with: "\r\n" + lines)
    }
}

extension ClientState {
    /// Whether this is a data connection of StackExchange.Redis. Versions that do not send `CLIENT SETINFO` are recognized by their default
    /// connection name.
    var usesStackExchangeRedis: Bool {
        clientLibraryName.hasPrefix("SE.Redis") || (protocolVersion == .resp2 && name.firstRange(of: "(SE.Redis-") != nil)
    }
}
