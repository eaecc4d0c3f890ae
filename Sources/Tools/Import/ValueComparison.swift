import DecreeSharding
import DecreeCommands
import DecreeRDB
import DecreeRESP
import DecreeRows
import Foundation

/// Builds the read commands that check whether a key in the cluster has a given value.
struct ValueComparison {
    struct ReadCheck {
        let words: [Bytes]
        /// Returns a description of the difference, or nil if the reply matches.
        let describeDifference: (Reply) -> String?
    }

    let key: Bytes
    /// How far an expiry time may be off.
    let toleranceMilliseconds: Int64
    private var count: Int = 0
    private var lengthCommand: String?
    /// The expiry times of the hash fields that expire soon. The cluster may or may not still have these fields.
    private var fieldExpiryTimes: [Int64] = []
    private var lastEntry: StreamID?

    init(key: Bytes, toleranceMilliseconds: Int64) {
        self.key = key
        self.toleranceMilliseconds = toleranceMilliseconds
    }

    static var now: Int64 { Int64(Date().timeIntervalSince1970 * 1000) }

    private func readCheck(_ name: String, _ arguments: [Bytes] = [], describeDifference: @escaping (Reply) -> String?) -> ReadCheck {
        ReadCheck(words: [Bytes(name.utf8), key] + arguments, describeDifference: describeDifference)
    }

    private func expectingReply(_ expected: Reply, _ name: String, _ arguments: [Bytes] = [], else text: String) -> ReadCheck {
        readCheck(name, arguments) { $0 == expected ? nil : text }
    }

    mutating func checks(about chunk: RDBChunk) -> [ReadCheck] {
        defer { count += chunk.count }
        guard chunk.count > 0 || { if case .streamEnd = chunk { true } else { false } }() else { return [] }
        switch chunk {
        case .string(let value):
            return [readCheck("GET") { $0 == .bulk(value) || Self.isSameHyperLogLog(value, $0.bulk) ? nil : "has another value" }]
        case .list(let items):
            lengthCommand = "LLEN"
            let range = [Bytes(word: count), Bytes(word: count + items.count - 1)]
            return [expectingReply(.array(items.map(Reply.bulk)), "LRANGE", range, else: "has other elements from index \(count) on")]
        case .set(let items):
            lengthCommand = "SCARD"
            return items[...].slices(groupCount: 1).map {
                expectingReply(.array($0.map { _ in .integer(1) }), "SMISMEMBER", Array($0), else: "lacks members")
            }
        case .sortedSet(let members):
            lengthCommand = "ZCARD"
            let scores: [Double?] = members.map(\.score.number)
            return [
                readCheck("ZMSCORE", members.map(\.name)) {
                    $0.items.map { $0.text.flatMap { Double($0) } } == scores ? nil : "has other scores"
                }
            ]
        case .hash(let fields):
            lengthCommand = "HLEN"
            fieldExpiryTimes += fields.compactMap(\.expiresAt).filter { 1...Self.now + 86_400_000 ~= $0 }
            return checks(about: fields)
        case .entries(let entries):
            let range = [(lastEntry?.next ?? .zero).text, entries[entries.count - 1].id.text]
            lastEntry = entries.last?.id
            let expected: [Reply] = entries.map { .array([.bulk($0.id.text), .array($0.fields.map(Reply.bulk))]) }
            return [expectingReply(.array(expected), "XRANGE", range, else: "has other entries")]
        case .streamEnd(let end):
            lengthCommand = "XLEN"
            return checks(about: end)
        }
    }

    /// Whether both values are HyperLogLogs with equal contents. Their bytes may still differ.
    private static func isSameHyperLogLog(_ value: Bytes, _ other: Bytes?) -> Bool {
        HyperLogLog(value).map { $0 == other.flatMap(HyperLogLog.init) } ?? false
    }

    private func checks(about fields: [RDBValue.Field]) -> [ReadCheck] {
        func describeDifference(_ text: String, _ isSame: @escaping (RDBValue.Field, Reply) -> Bool) -> (Reply) -> String? {
            { reply in
                let now = Self.now
                let areSame = zip(fields, reply.items).allSatisfy { isSame($0, $1) || 1...now ~= $0.expiresAt ?? 0 }
                return areSame && reply.items.count == fields.count ? nil : text
            }
        }
        let names = fields.map(\.name)
        return [
            readCheck("HMGET", names, describeDifference: describeDifference("has other fields") { $1 == .bulk($0.value) }),
            readCheck(
                "HPEXPIRETIME", [Bytes(word: "FIELDS"), Bytes(word: names.count)] + names,
                describeDifference: describeDifference("has other TTLs of fields") { [self] in
                    isSame($0.expiresAt == 0 ? nil : $0.expiresAt, $1)
                }),
        ]
    }

    /// The reads that compare a stream's metadata. They skip consumers' times and delivery counts, which Redis does not fully replicate.
    private func checks(about stream: WholeStream) -> [ReadCheck] {
        func field(_ name: String, of reply: Reply) -> Bytes? {
            stride(from: 1, to: reply.items.count, by: 2).first { reply.items[$0 - 1].text == name }.flatMap { reply.items[$0].bulk }
        }
        let groups = Set<[Bytes?]>(stream.groups.map { [$0.name, $0.last.text] })
        var checks: [ReadCheck] = [
            ReadCheck(words: [Bytes(word: "XINFO"), Bytes(word: "STREAM"), key]) {
                field("last-generated-id", of: $0) == stream.last.text ? nil : "has another last ID"
            },
            ReadCheck(words: [Bytes(word: "XINFO"), Bytes(word: "GROUPS"), key]) { reply in
                Set(reply.items.map { [field("name", of: $0), field("last-delivered-id", of: $0)] }) == groups ? nil : "has other groups"
            },
        ]
        for group in stream.groups {
            let pending: [(id: StreamID, consumer: Bytes)] =
                group.consumers.flatMap { consumer in consumer.pending.map { ($0.id, consumer.name) } }.sorted { $0.id < $1.id }
            // Always end with a short or empty page, which shows that the cluster has no further pending entries.
            for start in stride(from: 0, through: pending.count, by: RDBChunk.countMax) {
                let page: [[Bytes?]] = pending[start...].prefix(RDBChunk.countMax).map { [$0.id.text, $0.consumer] }
                let first = start == 0 ? .zero : pending[start - 1].id.next ?? .last
                checks.append(
                    readCheck("XPENDING", [group.name, first.text, Bytes(word: "+"), Bytes(word: RDBChunk.countMax)]) {
                        $0.items.map { $0.items.prefix(2).map(\.bulk) } == page ? nil : "has other pending entries"
                    })
            }
        }
        return checks
    }

    private func isSame(_ time: Int64?, _ reply: Reply) -> Bool {
        guard case .integer(let found) = reply else { return false }
        guard let time else { return found == -1 }
        return found >= 0 && (Int128(HeldExpiryTimes.trueTime(found)) - Int128(time)).magnitude <= toleranceMilliseconds
    }

    /// The read that compares the number of elements. Nil for a string.
    var lengthCheck: ReadCheck? {
        lengthCommand.map { name in
            readCheck(name) { [count, fieldExpiryTimes] reply in
                let now = Self.now
                guard case .integer(let found) = reply else { return "has another type" }
                return count - fieldExpiryTimes.count { $0 <= now }...count ~= Int(found)
                    ? nil : "has \(counted(found, "element")), not \(count)"
            }
        }
    }

    /// The read that compares the expiry time. Its reply also shows whether the key exists.
    func expiryCheck(_ expiresAt: Int64?) -> ReadCheck {
        readCheck("PEXPIRETIME") { [self] reply in
            let now = Self.now
            let isMissing = reply == .integer(-2)
            // A hash is deleted when its last field expires, so it may be missing. A stream, in contrast, exists even when it is empty.
            if isMissing, !fieldExpiryTimes.isEmpty, fieldExpiryTimes.count(where: { $0 <= now }) == count { return nil }
            return isMissing ? "is missing" : isSame(expiresAt, reply) ? nil : "has another TTL"
        }
    }
}
