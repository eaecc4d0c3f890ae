import Foundation
package import NIOCore

/// The encryption and authentication rules of an HTTP port.
package struct HTTPAccess: Sendable {
    package typealias Login = (name: String, password: [UInt8])
    /// Makes a connection's TLS handler. The handler calls `trusted`, on the event loop, if the client may skip the login.
    package typealias MakeTLSHandler = @Sendable (_ trusted: @escaping @Sendable () -> Void) -> any ChannelHandler

    /// Makes each connection's TLS handler; nil for plain HTTP.
    let makeTLSHandler: MakeTLSHandler?
    private let isAllowed: @Sendable (_ path: String, Login?) -> Bool

    package init(makeTLSHandler: MakeTLSHandler?, isAllowed: @escaping @Sendable (_ path: String, Login?) -> Bool) {
        self.makeTLSHandler = makeTLSHandler
        self.isAllowed = isAllowed
    }

    package var isEncrypted: Bool { makeTLSHandler != nil }

    /// The answer that refuses a request, or nil if the request is allowed. `authorization` is its `Authorization` header.
    func refusal(of path: String, authorization: String?) -> HTTPAnswer? {
        guard !isAllowed(path, authorization.flatMap(Self.parseLogin)) else { return nil }
        return .line(
            "log in as a user that may send DECREE STATUS", status: 401,
            fields: [HTTPAnswer.Field("WWW-Authenticate", "Basic realm=\"Decree\", charset=\"UTF-8\"")])
    }

    private static func parseLogin(_ field: String) -> Login? {
        let words = field.split(separator: " ")
        guard words.count == 2, words[0].lowercased() == "basic", let bytes = Data(base64Encoded: String(words[1])),
            let colon = bytes.firstIndex(of: UInt8(ascii: ":"))
        else { return nil }
        return (String(decoding: bytes[..<colon], as: UTF8.self), Array(bytes[colon...].dropFirst()))
    }
}
