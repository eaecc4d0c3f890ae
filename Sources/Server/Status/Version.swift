package enum Version {
    /// This software's version, which is the newest numbered heading of CHANGELOG.md.
    package static let text = "0.8.0"
}
