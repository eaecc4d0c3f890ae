import DecreeStatus
import Foundation

extension JSONText {
    /// Whether the file holds only the beginning of an object written by `of`, as after an interrupted copy.
    static func isTruncated(at path: String) -> Bool {
        guard let data = FileManager.default.contents(atPath: path) else { return false }
        // A complete file has a closing brace at the start of a line, so only a file without one needs to be parsed.
        return !String(decoding: data, as: UTF8.self).contains("\n}") && (try? JSONSerialization.jsonObject(with: data)) == nil
    }
}
