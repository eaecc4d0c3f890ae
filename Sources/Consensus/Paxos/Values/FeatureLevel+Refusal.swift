extension FeatureLevel {
    /// Why nodes and tools refuse a node that supports less than `floor`, and what the operator can do.
    package static func refusal(of node: String, running release: String) -> String {
        "\(node) runs decree \(release), which is too old for this release: "
            + "upgrade it through \(floor.release), or stop all nodes and upgrade them together"
    }
}
