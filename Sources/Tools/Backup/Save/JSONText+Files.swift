import DecreeStatus
import Foundation

extension JSONText {
    /// Whether the file holds only the beginning of an object written by `of`, as after an interrupted copy.
    static func isTruncated(at path: String) -> Bool {
        guard let data = FileManager.default.contents(atPath: path) else { return false }
        // Only the final closing brace is at the start of a line.
        return !String(decoding: data, as: UTF8.self).contains("\n}") && (try? JSONSerialization.jsonObject(with: data)) == nil
    }
}
