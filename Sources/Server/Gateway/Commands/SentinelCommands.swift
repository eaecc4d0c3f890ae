import Commands
import Hashing
import NIOCore
import RESP
import Sharding

/// `SENTINEL`: the questions by which clients find a living node. The primary has the name of the cluster.
enum SentinelCommands {
    static let container: CommandSpecification = CommandSpecification(
        container: "sentinel", .server, since: "2.8.4", "A container for the questions that clients ask a Sentinel.", subcommands)

    private static let noSuchPrimary: Reply = .error("ERR No such master with that name")

    private static let subcommands: [CommandSpecification] = [
        command("ckquorum", "Says whether this node reaches a majority.") { view in
            let count: Int = view.peers.count(where: \.isReached) + 1
            return view.serves
                ? .simple("OK \(count) usable Sentinels. This node reaches a majority")
                : .error("NOQUORUM \(count) usable Sentinels. This node reaches no majority, or stops")
        },
        command("get-master-addr-by-name", choosesNode: true, otherwise: .nullArray, "Returns the address of a node that serves.") {
            .array([.text($0.named.client.host), .text(String($0.named.client.port))])
        },
        .help("sentinel", .server, categories: [.connection]),
        command("master", choosesNode: true, "Describes a node that serves.", reply: primary),
        command("masters", takesName: false, choosesNode: true, "Describes a node that serves, as the only primary.") {
            .array([primary($0)])
        },
        command("myid", takesName: false, "Returns the ID of this node.") { .bulk(id(of: $0.own, $0)) },
        command("replicas", "Returns an empty list: every node is a primary.") { _ in .array([]) },
        command("sentinels", "Describes the other nodes, those of this datacenter first.") { view in
            .array(view.peers.map { description($0.node, named: nil, view, flags: $0.isReached ? "sentinel" : "s_down,sentinel", []) })
        },
        command("slaves", "Returns an empty list. REPLICAS is the newer name.") { _ in .array([]) },
    ]

    /// They are no administration, so that an application's user may ask.
    private static func command(
        _ name: String, takesName: Bool = true, choosesNode: Bool = false, otherwise: Reply = noSuchPrimary, _ summary: String,
        reply: @escaping @Sendable (SentinelView) -> Reply
    ) -> CommandSpecification {
        CommandSpecification(
            "sentinel|\(name)", arity: takesName ? 3 : 2, .anytime, .server, categories: [.connection], since: "2.8.4", summary
        ) {
            arguments, client, gateway in
            guard let view = gateway.options.sentinel else { return .error("TRYAGAIN this node does not know its peers yet") }
            guard !takesName || arguments.text(2) == view.cluster else { return .reply(otherwise) }
            if choosesNode { gateway.sentinelClients.note(client) }
            return .reply(reply(view.seen(at: client.localAddress)))
        }
    }

    private static func primary(_ view: SentinelView) -> Reply {
        let numbers: [(String, Int)] = [
            ("num-slaves", 0), ("num-other-sentinels", view.peers.count), ("quorum", (view.peers.count + 1) / 2 + 1), ("config-epoch", 0),
            ("down-after-milliseconds", Int(SentinelChoice.silenceMax.nanoseconds / 1_000_000)),
        ]
        return description(
            view.named, named: view.cluster, view, flags: "master", numbers.map { ($0, String($1)) } + [("role-reported", "master")])
    }

    private static func description(
        _ node: NodeDescription, named name: String?, _ view: SentinelView, flags: String, _ more: [(String, String)]
    )
        -> Reply
    {
        let id: String = String(decoding: id(of: node, view), as: UTF8.self)
        let fields: [(String, String)] = [
            ("name", name ?? id), ("ip", node.client.host), ("port", String(node.client.port)), ("runid", id), ("flags", flags),
        ]
        return .map((fields + more).flatMap { [.text($0), .text($1)] })
    }

    private static func id(of node: NodeDescription, _ view: SentinelView) -> [UInt8] {
        SHA1.hexadecimal(Array("\(view.cluster) \(node.name)".utf8))
    }
}
