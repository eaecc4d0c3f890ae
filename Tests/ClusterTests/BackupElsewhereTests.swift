import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(3)), .enabled(if: Program.path(of: "tar") != nil, "no tar"))
    func backupStreamIsRestoredCompletelyOrLeavesNothing() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"..m\" }\n  b: { keys: \"m..\" }")) { cluster in
            let node = cluster.nodes[0]
            let (backup, restore) = ("decree backup --endpoint \(node.client) --out", "decree restore --from - --node \(node.name) --data")
            try cluster.startAll()
            cluster.insist("MSET", "a", "1", "z", "2")
            try cluster.script("mkdir -p scratch plain volume/lost+found; \(backup) - > b.tar", says: "the stream is complete")
            try cluster.script("tar -C plain -xf b.tar; decree verify plain; tar -c --format=pax plain | decree verify -", says: "sound")
            try cluster.script(
                "decree restore --from - --out - < b.tar | decree export --from - --out - > b.rdb; head -c 5 b.rdb", says: "REDIS")
            for command in ["\(restore) new", "\(restore) volume", "decree restore --from - --out volume", "decree verify -"] {
                try cluster.script("head -c 9000 b.tar | \(command)", endsWith: 74, says: "truncated after 9000 bytes")
            }
            try cluster.script("\(backup) - > /dev/full", endsWith: 74, says: "No space left")
            try cluster.script("\(backup) - > mixed 2>&1 || cat mixed", says: "would damage it")
            try cluster.script("test ! -e new; \(backup) volume", says: "volume is complete")
            try cluster.script("\(backup) volume", endsWith: 78, says: "is there already")
            cluster.insist("ACL", "SETUSER", "reader", "on", ">secret", "+get")
            try cluster.script("\(backup) - | sed s/+get/+set/ | decree verify -", endsWith: 74, says: "DAMAGED     stream/users.json")
            try cluster.script("echo >> volume/cluster.yaml; decree verify volume", endsWith: 74, says: "DAMAGED     volume/cluster.yaml")
            try cluster.script("rm volume/cluster.yaml; decree verify volume", endsWith: 74, says: "INCOMPLETE")
            try cluster.script("decree sql b.tar", endsWith: 64, says: "unpack it")
            try cluster.script(
                """
                mkdir killed; mkfifo pipe; "$program" restore --from - --out killed < pipe & exec 3> pipe; head -c 9000 b.tar >&3
                until find killed -name a.sqlite | grep -q .; do kill -0 $!; done; kill -9 $!; wait
                \(backup) killed; test -z "$(find killed -mindepth 1 -type d)"
                """, says: "killed is complete")
            try cluster.script("echo >> plain/b.sqlite; decree verify plain", endsWith: 74, says: "DAMAGED     plain/b.sqlite")
            cluster.kill(cluster.nodes)
            try FileManager.default.removeItem(atPath: cluster.data(of: node))
            try cluster.script("rmdir scratch; \(restore) '\(cluster.data(of: node))' < b.tar", says: "start them all")
            try cluster.startAll()
            cluster.expect(cluster.insist("MGET", "a", "z").items.map(\.text) == ["1", "2"], "the keys are gone")
        }
    }

    @Test(.timeLimit(.minutes(3))) func continuousBackupFilesAreImmutableAndPartialCopiesRestore() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"..m\" }\n  b: { keys: \"m..\" }")) { cluster in
            let (files, bucket) = (FileManager.default, cluster.directory + "/bucket")
            try cluster.startAll()
            let follower = try cluster.startFollower()
            defer { _ = follower.killAndWait() }
            func write() {
                cluster.insist("MSET", "a", "1", "z", "1")
                cluster.awaitFollower()
            }
            write()
            let generation = try #require(cluster.generations.first)
            let listed = try files.contentsOfDirectory(atPath: generation).filter { $0.contains(/\.(log|jsonl?|sqlite)$/) }
            // A write may have been in flight during the listing.
            write()
            try cluster.script("mkdir bucket; cd '\(generation)'; cp \(listed.joined(separator: " ")) '\(bucket)'", says: "")
            cluster.insist("ACL", "SETUSER", "reader", "on", ">secret")
            write()
            _ = follower.killAndWait()
            let changed = listed.filter { !files.contentsEqual(atPath: "\(generation)/\($0)", andPath: "\(bucket)/\($0)") }
            cluster.expect(changed.isEmpty, "a copy has to send these again: \(changed)")
            var reached = ""
            // Copy in the worst order: the newest rounds first, and the oldest entries last.
            for name in try files.contentsOfDirectory(atPath: generation).sorted(by: >) where !files.fileExists(atPath: "\(bucket)/\(name)")
            {
                if name.hasPrefix("users.") {
                    try cluster.script(
                        "head -c 9 '\(generation)/\(name)' > bucket/\(name); decree restore --from bucket --out \(name); rm bucket/\(name)",
                        says: "")
                }
                try files.copyItem(atPath: "\(generation)/\(name)", toPath: "\(bucket)/\(name)")
                let said = try cluster.succeed("restore", "--from", bucket, "--out", "\(bucket).\(name).out")
                let time = String(said.firstMatch(of: /acknowledged before (\S+)/)?.1 ?? "")
                cluster.expect(time >= reached, "with \(name) the copy reaches \(time), and without it \(reached)")
                reached = time
            }
            try cluster.script("decree verify followed", says: "reaches \(reached): sound")
            try cluster.script("rm bucket/a.*.log; decree verify bucket", endsWith: 74, says: "INCOMPLETE")
            let (restore, next) = ("decree restore --from followed --out", "followed/29990101T000000.000Z")
            try cluster.script("mkdir \(next); touch \(next)/follow.json; \(restore) begun", says: "is cut short")
            try cluster.script("rm followed/*/follow.json; \(restore) unlisted", says: "before \(reached)")
            try cluster.script("export TZ=UTC-8 LC_ALL=C; \(restore) zone --until \"$(date)\"", endsWith: 64, says: "which zone UTC")
            try cluster.script("export TZ=UTC-8; \(restore) zone --until '\(reached.dropLast()) UTC'", says: "back to \(reached)")
        }
    }

    @Test(.timeLimit(.minutes(3))) func continuousBackupResumedAfterShardRemovalAppendsToOneFile() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"..m\" }\n  b: { keys: \"m..\" }")) { cluster in
            try cluster.startAll()
            var follower = try cluster.startFollower()
            defer { _ = follower.killAndWait() }
            for removal in ["", ", removed: true"] {
                try cluster.apply(shards: "  a: { keys: \"..m\", into: b\(removal) }\n  b: { keys: \"*\" }")
                cluster.awaitFollower()
            }
            _ = follower.killAndWait()
            let generation = try #require(cluster.generations.last)
            func roundCount(from first: Int) -> Int {
                FileManager.default.contents(atPath: "\(generation)/rounds.\(first).jsonl")?.count { $0 == UInt8(ascii: "\n") } ?? 0
            }
            var next = 1
            while roundCount(from: next) > 0 { next += roundCount(from: next) }
            // `startFollower` would list the directory.
            follower = try ChildProcess(
                [DecreeExecutable.path, "backup", "--follow", "--endpoint", "\(cluster.nodes[0].client)", "--out", cluster.followed],
                standardError: cluster.followed + ".log")
            cluster.expect(Deadline(30).wait { roundCount(from: next) >= 2 }, "its check of the files has begun another file")
        }
    }
}

extension Cluster {
    func script(_ text: String, endsWith code: Int32 = 0, says phrase: String) throws {
        let start = "program=$(realpath \"$0\"); decree() { \"$program\" \"$@\"; }; cd \"$1\"; export TMPDIR=scratch; "
        let (ending, output) = try Program.run(["sh", "-ec", start + text, DecreeExecutable.path, directory])
        expect(ending == .exited(code) && (phrase.isEmpty || output.contains(phrase)), "\(text) ended with \(ending): \(output)")
    }
}
