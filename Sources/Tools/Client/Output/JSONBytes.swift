import Foundation

/// A key or a value in JSON: a string, or for bytes that are not UTF-8 an object with `base64`.
package struct JSONBytes: Encodable {
    private let bytes: [UInt8]

    package init(_ bytes: [UInt8]) { self.bytes = bytes }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        guard let text = String(validating: bytes, as: UTF8.self) else {
            return try container.encode(["base64": Data(bytes).base64EncodedString()])
        }
        try container.encode(text)
    }
}
