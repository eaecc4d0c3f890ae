import DecreeStatus
import Foundation

extension JSONText {
    /// Whether the file has only the beginning of an object that `of` has written, as after an interrupted copy.
    static func isCutShort(at path: String) -> Bool {
        guard let data = FileManager.default.contents(atPath: path) else { return false }
        // Only the last brace begins a line.
        return !String(decoding: data, as: UTF8.self).contains("\n}") && (try? JSONSerialization.jsonObject(with: data)) == nil
    }
}
