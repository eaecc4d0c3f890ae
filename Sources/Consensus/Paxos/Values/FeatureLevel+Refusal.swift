extension FeatureLevel {
    /// The error message for a node whose release is too old to support `floor`. It says what the operator can do.
    package static func refusal(of node: String, running release: String) -> String {
        "\(node) runs decree \(release), which is too old for this release: "
            + "upgrade it through \(floor.release), or stop all nodes and upgrade them together"
    }
}
