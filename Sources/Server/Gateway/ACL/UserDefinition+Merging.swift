/// A user of the files that `ACL SETUSER` has changed keeps following the files in all that the command has left as it was.
extension UserDefinition {
    /// This changed user, with the edits that the files have had since the change. `base` is what they said then, and `filed` what they
    /// say now. Where both have changed the same part, the command wins.
    func merging(editsFrom base: UserDefinition, to filed: UserDefinition) -> UserDefinition {
        var merged = self
        if isEnabled == base.isEnabled { merged.isEnabled = filed.isEnabled }
        if rootSelector == base.rootSelector, additionalSelectors == base.additionalSelectors {
            merged.rootSelector = filed.rootSelector
            merged.additionalSelectors = filed.additionalSelectors
        }
        if hasPasswords(of: base) {
            merged.acceptsAnyPassword = filed.acceptsAnyPassword
            merged.passwordHashes = filed.passwordHashes
        } else {
            merged.passwordHashes = passwordHashes(afterEditsFrom: base.passwordHashes, to: filed.passwordHashes)
        }
        return merged
    }

    func hasPasswords(of other: UserDefinition) -> Bool {
        acceptsAnyPassword == other.acceptsAnyPassword && Set(passwordHashes) == Set(other.passwordHashes)
    }

    /// A password that leaves the files always goes. A new one there counts only if the command has kept one of theirs.
    private func passwordHashes(afterEditsFrom base: [String], to filed: [String]) -> [String] {
        let kept = passwordHashes.filter { filed.contains($0) || !base.contains($0) }
        guard passwordHashes.contains(where: base.contains) else { return kept }
        return kept + filed.filter { !base.contains($0) && !kept.contains($0) }
    }
}
