import Testing

@Suite struct StreamBacklogTests {
    @Test func approximateTrimScansPastPendingEntriesOnlyPeriodically() throws {
        let client = try TestClient()
        func length(afterAdding ids: ClosedRange<Int>, _ precision: String = "~") throws -> String {
            for id in ids { _ = try client.ask("XADD", "s", "MAXLEN", precision, "1", "ACKED", "\(id)", "a", "b") }
            return try client.ask("XLEN", "s")
        }
        _ = try (client.ask("XGROUP", "CREATE", "s", "g", "0", "MKSTREAM"), length(afterAdding: 1...120))
        _ = try (client.ask("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">"), client.ask("XACK", "s", "g", "1", "119", "120"))
        #expect(try length(afterAdding: 121...127) == ":126\r\n")
        #expect(try length(afterAdding: 128...128) == ":125\r\n")
        _ = try client.ask("XACK", "s", "g", "118")
        #expect(try length(afterAdding: 129...129, "=") == ":125\r\n")
    }
}
