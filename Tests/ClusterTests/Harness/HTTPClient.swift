import DecreeRESP
import DecreeRESPWriter
import Foundation

/// Fetches one document from a node's HTTP port.
enum HTTPClient {
    struct Answer {
        var status: Int
        var body: String
    }

    /// Sends a `GET` request. Returns nil if the node does not answer.
    static func get(_ path: String, from address: SocketAddress, seconds: Int = 10) -> Answer? {
        var bytes: [UInt8] = []
        do throws(ClientFailure) {
            let socket = try BlockingSocket(address, seconds: Double(seconds))
            try socket.send(Array("GET \(path) HTTP/1.1\r\nHost: \(address)\r\nConnection: close\r\n\r\n".utf8))
            while true { bytes += try socket.receive() }
        } catch {
            guard error == .closed else { return nil }
        }
        let text = String(decoding: bytes, as: UTF8.self)
        guard let end = text.range(of: "\r\n\r\n"), let status = Int(text.dropFirst(9).prefix(3)) else { return nil }
        return Answer(status: status, body: String(text[end.upperBound...]))
    }

    static func json<Document: Decodable>(_ path: String, from address: SocketAddress, as: Document.Type) -> Document? {
        get(path, from: address).flatMap { try? JSONDecoder().decode(Document.self, from: Data($0.body.utf8)) }
    }
}
