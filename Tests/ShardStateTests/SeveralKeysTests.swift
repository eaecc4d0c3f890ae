import DecreeCommands
import DecreeShardState
import Testing

/// Commands that depend on several keys.
@Suite struct SeveralKeysTests {
    private let applied = Outcome.set(isApplied: true, previous: nil)
    private let refused = Outcome.set(isApplied: false, previous: nil)

    @Test func msetnxSetsNothingIfAnyKeyExists() throws {
        var shard = try Shard()
        func pairs(_ names: String...) -> Mutation {
            .write(SetStrings(pairs: names.map { .init(key: bytes($0), value: bytes($0)) }, onlyIfAbsent: true))
        }
        #expect(try shard.run(pairs("a", "b")) == applied)
        #expect(try shard.run(pairs("c", "b")) == refused)
        #expect(try shard.value("c") == nil)
    }

    @Test func copyOverwritesOnlyWithReplace() throws {
        var shard = try Shard()
        func copy(_ key: String, replaces: Bool) -> Mutation {
            .write(CopyKey(key: bytes(key), destination: bytes("b"), replaces: replaces))
        }
        #expect(try shard.run(copy("a", replaces: true)) == refused)
        try shard.run(.set("a", "1"))
        #expect(try shard.run(copy("a", replaces: false)) == applied)
        try shard.run(.set("a", "2"))
        #expect(try shard.run(copy("a", replaces: false)) == refused)
        #expect(try shard.value("b") == "1")
        #expect(try shard.run(copy("a", replaces: true)) == applied)
        #expect(try shard.value("a") == "2")
        #expect(try shard.value("b") == "2")
    }

    @Test func renameMovesTheValueAndRemovesTheOldKey() throws {
        var shard = try Shard()
        func rename(_ key: String, _ name: String, replaces: Bool) -> Mutation {
            .write(RenameKey(key: bytes(key), destination: bytes(name), replaces: replaces))
        }
        #expect(try shard.run(rename("a", "b", replaces: true)) == .failed(.noSuchKey))
        try shard.run(.set("a", "1"))
        try shard.run(.set("b", "2"))
        #expect(try shard.run(rename("a", "b", replaces: false)) == refused)
        #expect(try shard.run(rename("a", "a", replaces: false)) == refused)
        #expect(try shard.run(rename("a", "a", replaces: true)) == applied)
        #expect(try shard.value("a") == "1")
        #expect(try shard.run(rename("a", "b", replaces: true)) == applied)
        #expect(try shard.value("a") == nil)
        #expect(try shard.value("b") == "1")
    }
}
