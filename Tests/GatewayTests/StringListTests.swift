import DecreeCommands
import DecreeRESP
import DecreeRESPWriter
import DecreeRows
import Testing

@Suite struct StringListTests {
    private static let long = [UInt8](repeating: 7, count: 5000)

    private func built(_ strings: [[UInt8]?]) -> StringList {
        var builder = StringList.Builder(expecting: strings.count)
        for string in strings { builder.append(string) }
        return builder.list
    }

    @Test(arguments: [[], [[]], [[1], [], [2, 3], [4]], [[1], nil, [2], [3]], [[1], [2], long, [3], [4]]] as [[[UInt8]?]])
    func packedStringListEqualsPlainList(strings: [[UInt8]?]) throws {
        let (list, plain) = (built(strings), StringList(strings))
        #expect(Array(list) == strings && list == plain && list.hashValue == plain.hashValue)
        #expect(Array(list.firstOfEachPair) == (0..<strings.count / 2).map { strings[2 * $0] })
        #expect(Outcome.values(list).byteCount == strings.reduce(16) { $0 + 8 + ($1?.count ?? 0) })
        #expect(try Outcome(bytes: Outcome.values(list).bytes) == .values(strings))
        for version in [ProtocolVersion.resp2, .resp3] {
            #expect(Reply.strings(list).bytes(as: version) == Reply.array(strings.map(Reply.string)).bytes(as: version))
        }
    }

    @Test(arguments: [ProtocolVersion.resp2, .resp3]) func scoredMembersEncodeAsPairs(version: ProtocolVersion) {
        let pairs = Reply.pairs([.text("a"), .decimal("1.5"), .text(""), .decimal("-inf")])
        #expect(Reply.scoredMembers(built(["a", "1.5", "", "-inf"].map { Array($0.utf8) })).bytes(as: version) == pairs.bytes(as: version))
    }
}
