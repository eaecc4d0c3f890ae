/// An error in a cluster's description. Nothing has been changed yet, so the user can correct the field and start again.
package struct ClusterProblem: Error, Hashable, Sendable, CustomStringConvertible {
    /// The path in the cluster file, such as `shards.shard1.keys`.
    package let field: String
    package let text: String

    package init(field: String, text: String) {
        self.field = field
        self.text = text
    }

    package var description: String { field.isEmpty ? text : "\(field): \(text)" }
}
