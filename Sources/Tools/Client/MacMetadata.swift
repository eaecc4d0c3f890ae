/// The files that macOS adds to folders and archives. They hold no data of Decree or Redis.
package enum MacMetadata {
    package static func matches(_ name: some StringProtocol) -> Bool { name.hasPrefix("._") || name == ".DS_Store" || name == "__MACOSX" }
}
