/// Merges changes made by `ACL SETUSER` with later edits of the same user in the configuration files.
extension UserDefinition {
    /// Returns this user, as changed by `ACL SETUSER`, merged with later edits to the configuration files (a three-way merge). `base` is
    /// the user in the files at the time of `ACL SETUSER`, and `filed` is the user in the files now. On a conflict, `ACL SETUSER` wins.
    func merging(editsFrom base: UserDefinition, to filed: UserDefinition) -> UserDefinition {
        var merged = self
        if isEnabled == base.isEnabled { merged.isEnabled = filed.isEnabled }
        if rootSelector == base.rootSelector, additionalSelectors == base.additionalSelectors {
            merged.rootSelector = filed.rootSelector
            merged.additionalSelectors = filed.additionalSelectors
        }
        if hasSamePasswords(of: base) {
            merged.acceptsAnyPassword = filed.acceptsAnyPassword
            merged.passwordHashes = filed.passwordHashes
        } else {
            merged.passwordHashes = passwordHashes(afterEditsFrom: base.passwordHashes, to: filed.passwordHashes)
        }
        return merged
    }

    func hasSamePasswords(of other: UserDefinition) -> Bool {
        acceptsAnyPassword == other.acceptsAnyPassword && Set(passwordHashes) == Set(other.passwordHashes)
    }

    /// Returns this user's password hashes without those that were since deleted from the configuration files. Passwords that were added to
    /// the files are included only if `ACL SETUSER` kept at least one password of `base`.
    private func passwordHashes(afterEditsFrom base: [String], to filed: [String]) -> [String] {
        let kept = passwordHashes.filter { filed.contains($0) || !base.contains($0) }
        guard passwordHashes.contains(where: base.contains) else { return kept }
        return kept + filed.filter { !base.contains($0) && !kept.contains($0) }
    }
}
