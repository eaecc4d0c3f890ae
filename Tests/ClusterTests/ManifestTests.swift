import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    @Suite struct Manifests {
        @Test(
            .timeLimit(.minutes(10)), .enabled(if: Container.isAvailable, "needs root, ip, nft and util-linux"),
            arguments: ["compose", "kubernetes"])
        func containersSurviveUpdatesAndFaultsWithoutAnOperator(manifest: String) async throws {
            let specs = try manifest == "compose" ? ComposeFile.containers() : KubernetesFile().containers()
            try #require(specs.count == 3)
            let namespaces = try Namespaces()
            defer { namespaces.remove() }
            let nodes = zip(specs, namespaces.nodes).map { spec, node in
                let client = SocketAddress(host: node.client.host, port: spec.clientPort)
                return Cluster.Node(name: spec.name, peer: node.peer, client: client, http: node.http, prefix: node.prefix)
            }
            try await withCluster(try Cluster(nodes: nodes)) { cluster in
                let network = ContainerNetwork(namespaces: namespaces, hostsFile: cluster.directory + "/hosts")
                let orchestrator = Orchestrator(specs, cluster, network)
                try orchestrator.startForTheFirstTime()
                let refusal = try network.connect(to: nodes[0].client, seconds: 10).ask(["GET", "a"])
                cluster.expect("\(refusal)".contains("NOAUTH"), "without the password: \(refusal)")

                let load = Load(cluster, clientsPerNode: 1, seed: 1, connect: network.logIn)
                do {
                    defer { load.stop() }
                    for step in [
                        orchestrator.updateOneByOne, orchestrator.swapAddresses, orchestrator.cutOneOff, orchestrator.loseTwoVolumes,
                    ] {
                        try step()
                        cluster.expect(load.waitForProgress(50, seconds: 60), "the clients get no answers")
                    }
                }
                try orchestrator.expectNothingLeftToDo()
                // The history's final reads then go to the restored cluster.
                try orchestrator.backUpAndRestore()
                load.expectRightAnswers(cluster, manifest)
            }
        }

        /// Checks the settings that `Orchestrator` assumes.
        @Test func kubernetesManifestHasSettingsThatOrchestratorAssumes() throws {
            let file = try KubernetesFile()
            let set = try file.object("StatefulSet").spec
            let names = try file.object("Service", named: set.serviceName.text).spec
            let budget = try file.object("PodDisruptionBudget").spec
            let settings = [set.podManagementPolicy, names.clusterIP, names.publishNotReadyAddresses, budget.maxUnavailable].map(\.text)
            #expect(settings == ["Parallel", "None", "true", "1"])

            var selectors = [
                set.selector.matchLabels, names.selector, budget.selector.matchLabels, try file.object("Service").spec.selector,
            ]
            selectors += set.template.spec.topologySpreadConstraints.items.map { $0.labelSelector.matchLabels }
            let labels = set.template.metadata.labels.texts
            for selector in selectors.map(\.texts) { #expect(selector == labels) }
        }

        @Test func onlyPodsOfTheClusterReachThePeerPort() throws {
            let file = try KubernetesFile()
            let labels = try file.object("StatefulSet").spec.template.metadata.labels.texts
            let policy = try file.object("NetworkPolicy").spec
            let lines = try file.object("ConfigMap").data.texts["cluster.yaml", default: ""].split(separator: "\n")
            let peerPorts = lines.filter { $0.contains("peer:") }.compactMap { $0.components(separatedBy: ":").last }
            var protocols: [String] = []
            for rule in policy.ingress.items {
                let ports = rule.ports.items.filter { peerPorts.contains($0.port.text) }
                guard !ports.isEmpty || rule.ports.items.isEmpty else { continue }
                protocols += ports.map { $0.protocol.text }
                let selectors = ([policy] + rule.from.items).map { $0.podSelector.matchLabels.texts }
                #expect(selectors == [labels, labels])
            }
            #expect(protocols == ["TCP", "UDP"])
        }

        @Test func bothManifestsUseImageOfThisRelease() throws {
            let version = try Program.run([DecreeExecutable.path, "--version"]).output.drop { !$0.isNumber }.prefix { !$0.isWhitespace }
            for path in ["packaging/compose/compose.yaml", "packaging/kubernetes/decree.yaml"] {
                #expect(try ContainerSpec.text(of: path).contains("image: localhost/decree:\(version)\n"))
            }
        }

        @Test(.timeLimit(.minutes(5))) func inServiceProbeFailsForWipedNodeButNotForLostShard() async throws {
            let shards = "  shard1: { keys: 'a*', witnesses: [dc2] }\n  shard2: { keys: 'b*', nodes: [dc2, dc3] }"
            try await withCluster(try Cluster(shards: shards)) { cluster in
                func expect(_ path: String, at node: Cluster.Node, _ code: Int, _ text: String) {
                    var answer: HTTPClient.Answer?
                    let isRight = Deadline(60).wait {
                        answer = HTTPClient.get(path, from: node.http)
                        return answer?.status == code && answer?.body.contains(text) == true
                    }
                    cluster.expect(isRight, "\(path) at \(node.name): \(String(describing: answer))")
                }
                try cluster.startAll()
                for node in cluster.nodes { expect("/in-service", at: node, 200, "in service") }
                let wiped = cluster.nodes[2]
                cluster.kill([wiped])
                try FileManager.default.removeItem(atPath: cluster.data(of: wiped))
                try cluster.start(wiped)
                expect("/in-service", at: wiped, 503, "cluster.map: this replica is not a member")
                for node in cluster.nodes.prefix(2) {
                    expect("/ready", at: node, 503, "shard2")
                    expect("/in-service", at: node, 200, "in service")
                }
            }
        }
    }
}
