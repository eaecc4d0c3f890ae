/// Merges changes made by `ACL SETUSER` with later edits of the same user in the configuration files.
extension UserDefinition {
    /// Returns this user with the files' edits applied, as in a three-way merge. `base` is the files' definition at the time of
    /// `ACL SETUSER`, and `filed` is their current one. Where both have changed the same part, `ACL SETUSER` wins.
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

    /// Removes the passwords that were deleted from the files. Adds the files' new passwords only if `ACL SETUSER` kept one from `base`.
    private func passwordHashes(afterEditsFrom base: [String], to filed: [String]) -> [String] {
        let kept = passwordHashes.filter { filed.contains($0) || !base.contains($0) }
        guard passwordHashes.contains(where: base.contains) else { return kept }
        return kept + filed.filter { !base.contains($0) && !kept.contains($0) }
    }
}
