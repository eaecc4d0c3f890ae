import DecreeCommands
import DecreeHashing
import DecreeReplica
import Testing

@Suite struct MemberCursorTests {
    private let client: TestClient
    private let names = (0..<513).map { "m\($0)" }

    init() throws {
        client = try TestClient()
        try client.send(request(["HSET", "h"] + names.flatMap { [$0, "1"] }) + request(["SADD", "s"] + names))
        try client.send(request(["ZADD", "z"] + names.flatMap { ["1", $0] }))
        _ = try client.received()
    }

    private func hash(_ name: String) -> UInt64 { Checksum.of(Array(name.utf8)) }

    /// Sends the requests with `cursor` in place of `?`, and returns the next cursor and the members.
    private func page(_ lines: String, at cursor: UInt64) throws -> (next: UInt64, names: [String]) {
        try client.send(lines.replacing("?", with: "\(cursor)").replacing(";", with: "\r\n") + "\r\n")
        let words = try client.received().split(separator: "\r\n").map(String.init)
        let next = words.compactMap { UInt64($0) }.first
        return (try #require(next), words.filter { $0.hasPrefix("m") })
    }

    @Test(arguments: [
        "HSCAN h ?", "HSCAN h ? NOVALUES COUNT 1", "SSCAN s ? MATCH m*", "ZSCAN z ? COUNT 7", "ZSCAN z ? COUNT 9223372036854775807",
        "MULTI;SET a 1;SSCAN s ?;EXEC",
    ])
    func cursorsFitFortyBitsAndReturnEachMemberOnce(lines: String) throws {
        var (cursor, seen) = (UInt64(0), [String]())
        for _ in names {
            let (next, found) = try page(lines, at: cursor)
            try #require(next < 1 << 40)
            (cursor, seen) = (next, seen + found)
            if cursor == 0 { break }
        }
        #expect(cursor == 0 && seen.sorted() == names.sorted())
    }

    @Test func scanBegunByOlderNodeKeepsOldCursorFormat() throws {
        let ordered = names.sorted { hash($0) < hash($1) }
        let (next, found) = try page("SSCAN s ?", at: hash(ordered[9]) + 1)
        #expect(found == Array(ordered[10..<20]) && next == hash(ordered[19]) + 1)
    }

    @Test func scanAdvancesWhenOneHashBucketFillsPage() throws {
        client.service.replies = [.outcome(.page(next: hash("m1") + 1, keys: [Array("m1".utf8)]))]
        let (next, found) = try page("SSCAN s ?", at: hash("m1") >> 24)
        #expect(found == ["m1"] && next == hash("m1") + 1)
        client.service.replies = [.outcome(.page(next: 5, keys: []))]
        #expect(try client.ask("SSCAN", "s", "0").hasSuffix("scan with a larger COUNT\r\n"))
    }
}
