import DecreeRESP
import DecreeRESPWriter

/// Measures scanning a client's bytes for the requests of a pipeline, and for their arguments.
func measureRequests(_ results: inout Results) throws {
    let requests = 64
    let bytes = (1...UInt64(requests)).flatMap { Reply.strings([Array("SET".utf8), Sample.key($0), Sample.value]).bytes(as: .resp2) }
    try results.measure("resp-scan-64", [.allocations]) {
        var scanner = RequestScanner()
        // Warm up: the buffer for arguments is allocated with a client's first request.
        try scan(bytes, with: &scanner, expecting: requests)
        let counts = try Counts.of { try scan(bytes, with: &scanner, expecting: requests) }
        return (counts, requests)
    }
}

private func scan(_ bytes: [UInt8], with scanner: inout RequestScanner, expecting expected: Int) throws {
    try bytes.withUnsafeBytes { bytes in
        var start = 0
        var found = 0
        while start < bytes.count, case .request = try scanner.scan(UnsafeRawBufferPointer(rebasing: bytes[start...])) {
            start += scanner.position
            scanner.reset()
            found += 1
        }
        precondition(found == expected, "each request is found")
    }
}
