import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    /// Everything that worked with an earlier release still works, and all data that it stored is there.
    @Suite("takes over from earlier releases", .serialized)
    struct ReleasedTests {
        @Test(.timeLimit(.minutes(5)), arguments: ReleasedFiles.all, ["stopped", "killed"])
        func theirDirectoriesOpenWhole(released: ReleasedFiles, archive: String) async throws {
            try await withCluster { cluster in
                try released.unpack(archive, for: cluster)
                for node in cluster.nodes {
                    let (ending, output) = try Program.run([DecreeExecutable.path, "verify", cluster.data(of: node)])
                    cluster.expect(ending == .exited(0), "verify of \(node.name): \(ending) \(output)")
                }
                try cluster.startServing()
                try Self.expectContents(of: released, cluster)
                try cluster.expectIntegrity()
            }
        }

        @Test(
            .timeLimit(.minutes(5)),
            arguments: ReleasedFiles.all.map { ($0, "backup") } + ReleasedFiles.all.dropFirst(2).map { ($0, "followed") })
        func theirBackupsAreRestored(released: ReleasedFiles, backup: String) async throws {
            try await withCluster { cluster in
                try released.unpack(backup, for: cluster)
                for node in cluster.nodes {
                    let options = ["--config", cluster.configuration, "--node", node.name, "--data", cluster.data(of: node)]
                    let (ending, output) = try Program.run(
                        [DecreeExecutable.path, "restore", "--from", "\(cluster.directory)/\(backup)"] + options)
                    cluster.expect(ending == .exited(0), "restore for \(node.name): \(ending) \(output)")
                }
                try cluster.startServing()
                try Self.expectContents(of: released, cluster)
            }
        }

        @Test(.timeLimit(.minutes(3)))
        func everythingThatTheFirstOfferedIsStillThere() async throws {
            let released = ReleasedFiles.first
            for name in try released.files(in: "help") {
                let command = name.dropLast(4).split(separator: "-").map(String.init).filter { $0 != "decree" }
                let help = try Program.run([DecreeExecutable.path] + command + ["--help"]).output
                for word in Self.offers(try released.text("help/\(name)")) {
                    #expect(Self.offers(help).contains(word), "decree \(command.joined(separator: " ")) has lost \(word)")
                }
            }
            try await withCluster { cluster in
                try cluster.startServing()
                let node = cluster.nodes[0]
                guard case .array(let settings) = try RESPClient.ask(node.client, ["CONFIG", "GET", "*"]) else {
                    return cluster.fail("CONFIG GET fails")
                }
                let names = try JSONDecoder().decode([String].self, from: Data(try released.text("config.txt").utf8))
                for name in stride(from: 0, to: names.count, by: 2).map({ names[$0] }) {
                    cluster.expect(settings.contains { $0.text == name }, "CONFIG GET has lost \(name)")
                }
                let info = try RESPClient.ask(node.client, ["INFO"]).text ?? ""
                for line in try released.text("info.txt").split(whereSeparator: \.isNewline) {
                    let field = line.prefix { $0 != ":" }
                    cluster.expect(info.contains(field), "INFO has lost \(field)")
                }
                // Some fields appear only after a snapshot was made and a table hash was due.
                let backup = ["backup", "--endpoint", "\(node.client)", "--out", cluster.directory + "/backup"]
                cluster.expect(try Program.run([DecreeExecutable.path] + backup).ending == .exited(0), "the backup fails")
                let client = try RESPClient(node.client, seconds: 10)
                for number in 0..<1100 { _ = try client.ask(["SET", "a:\(number % 10)", "x"]) }
                let status = try Program.run([DecreeExecutable.path, "status", "--json", "--endpoint", "\(node.client)"]).output
                let now = try Self.fields(status)
                for field in try Self.fields(try released.text("status.json")).subtracting(now).sorted() {
                    cluster.fail("decree status --json has lost \(field)")
                }
            }
        }

        @Test(.timeLimit(.minutes(3)), arguments: ReleasedFiles.all.dropFirst())
        func everythingThatTheLaterOnesOfferedIsStillThere(released: ReleasedFiles) async throws {
            try await withCluster { cluster in
                // Some names are those of its shards, or appear only after a split.
                try released.unpack("stopped", for: cluster)
                try cluster.startServing()
                for (kind, names) in try released.offers().sorted(by: { $0.key < $1.key }) {
                    var lost = Set(names)
                    // Some fields appear only once every group has a leader.
                    let deadline = Deadline(20)
                    repeat { lost.subtract(try Self.offered(kind, asked: names, cluster)) } while !lost.isEmpty && !deadline.isPast
                    cluster.expect(lost.isEmpty, "these \(kind) are gone: \(lost.sorted())")
                }
            }
        }

        /// The names of one kind, as offers.json writes them.
        private static func offered(_ kind: String, asked: [String], _ cluster: Cluster) throws -> [String] {
            let node = cluster.nodes[0]
            func lines(_ text: String?) -> [String] { (text ?? "").split(whereSeparator: \.isNewline).map(String.init) }
            switch kind {
            case "commands": return try RESPClient.ask(node.client, ["COMMAND", "LIST"]).items.compactMap(\.text)
            case "settings": return try RESPClient.ask(node.client, ["CONFIG", "GET", "*"]).items.compactMap(\.text)
            case "info": return lines(try RESPClient.ask(node.client, ["INFO"]).text).map { String($0.prefix { $0 != ":" }) }
            case "metrics":
                let types = lines(HTTPClient.get("/metrics", from: node.http)?.body).filter { $0.hasPrefix("# TYPE ") }
                return types.map { String($0.split(separator: " ")[2]) }
            case "status":
                let status = try Program.run([DecreeExecutable.path, "status", "--json", "--endpoint", "\(node.client)"]).output
                let found = try fields(status)
                return asked.filter { found.contains("status" + $0.replacing("[]", with: "")) }
            case "flags":
                return try Set(asked.map { $0.split(separator: " ").map(String.init).filter { !$0.hasPrefix("--") } }).flatMap { command in
                    let (ending, help) = try Program.run([DecreeExecutable.path] + command + ["--help"])
                    // For an unknown command the program shows the help of the one above it.
                    guard ending == .exited(0), help.contains((["USAGE: decree"] + command).joined(separator: " ")) else {
                        return [String]()
                    }
                    return (offers(help) + [""]).map { (command + [$0]).joined(separator: " ") }
                }
            case "views":
                return try cluster.databases(of: node).filter { !$0.contains("/snapshots/") }.flatMap { file in
                    let owner = file.hasSuffix("/ledger.sqlite") ? "ledger" : "table"
                    let columns = "SELECT '\(owner) ' || s.name || '.' || c.name FROM sqlite_schema s, pragma_table_info(s.name) c"
                    return lines(try Program.run(["sqlite3", "-readonly", "-cmd", ".timeout 10000", file, columns]).output)
                }
            default: throw HarnessFailure(description: "offers.json has the unknown kind \(kind)")
            }
        }

        private static func expectContents(of released: ReleasedFiles, _ cluster: Cluster) throws {
            guard released != .first else { return try expectKeys(try released.expected(), cluster) }
            let answers = try released.answers()
            for node in cluster.nodes {
                let client = try RESPClient(node.client, seconds: 20)
                for answer in answers {
                    _ = try client.ask(["SELECT", "\(answer.database)"])
                    let reply = try client.ask(bytes: answer.words)
                    guard reply != answer.reply else { continue }
                    let command = Reply.array(answer.words.prefix(3).map(Reply.bulk)).shown
                    cluster.fail("\(node.name), database \(answer.database): \(command) is answered \(reply.shown.prefix(200))")
                }
            }
        }

        /// Every key has its value at every node. The only other keys are those that the harness writes.
        private static func expectKeys(_ expected: [String: String], _ cluster: Cluster) throws {
            for node in cluster.nodes {
                let client = try RESPClient(node.client, seconds: 10)
                for shard in ["a", "b"] {
                    let keys = expected.keys.filter { $0.hasPrefix(shard) }.sorted()
                    for start in stride(from: 0, to: keys.count, by: 200) {
                        let some = keys[start..<min(keys.count, start + 200)]
                        guard case .array(let values) = try client.ask(["MGET"] + some), values.count == some.count else {
                            return cluster.fail("MGET through \(node.name) fails")
                        }
                        for (key, value) in zip(some, values) where value.text != expected[key] {
                            return cluster.fail("\(key) is \(value) at \(node.name), and was \(expected[key] ?? "")")
                        }
                    }
                }
                let ready = cluster.nodes.count * 2
                let count = try client.ask(["DBSIZE"])
                cluster.expect(
                    count == .integer(Int64(expected.count + ready)), "\(node.name) has \(count) keys, and there were \(expected.count)")
            }
        }

        /// The options in a help text, and the names of its subcommands.
        private static func offers(_ help: String) -> Set<String> {
            var offers: Set<String> = []
            var isInSubcommands = false
            for line in help.split(separator: "\n", omittingEmptySubsequences: false) {
                if line.hasPrefix("SUBCOMMANDS") { isInSubcommands = true }
                for word in line.split(whereSeparator: { " ,.[]".contains($0) }) where word.hasPrefix("--") && word.count > 2 {
                    offers.insert(String(word))
                }
                if isInSubcommands, line.hasPrefix("  "), !line.hasPrefix("   "), let word = line.split(separator: " ").first {
                    offers.insert(String(word))
                }
            }
            return offers
        }

        /// The path of field names to each value. List indices are not part of it.
        private static func fields(_ json: String) throws -> Set<String> {
            func walk(_ value: Any, _ path: String, _ found: inout Set<String>) {
                if let object = value as? [String: Any] {
                    for (name, item) in object where !path.hasSuffix(".dropped") { walk(item, "\(path).\(name)", &found) }
                } else if let list = value as? [Any] {
                    for item in list { walk(item, path, &found) }
                }
                found.insert(path)
            }
            var found: Set<String> = []
            walk(try JSONSerialization.jsonObject(with: Data(json.utf8)), "status", &found)
            return found
        }
    }
}
