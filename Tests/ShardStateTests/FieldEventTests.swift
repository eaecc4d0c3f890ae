import DecreeCommands
import DecreeRows
import DecreeShardState
import Testing

@Suite struct FieldEventTests {
    @Test(arguments: [
        ("HPEXPIREAT h 1001 FIELDS 1 f", "hexpire"), ("HPEXPIREAT h 1000 FIELDS 1 f", "hexpired"), ("HGETEX h EX 0 FIELDS 1 f", "hexpired"),
        ("HGETEX h PERSIST FIELDS 1 f", "hpersist"), ("HSETEX h PXAT 5 FIELDS 1 f v", "hset hexpire hexpired"),
    ])
    func fieldTTLCommandsEmitHexpiredForAPastTime(request: String, events: String) throws {
        let write = try #require(try Command(request: words(request)).write).operation
        #expect(write.events(of: bytes("h"), isRemoved: false, at: 1000).map(\.name).joined(separator: " ") == events)
    }
}
