/// Tells an import when to stop following its source.
struct CutOver {
    let isOnCommandLine: Bool
    /// The folder in which another process asks for the cut-over.
    let folder: String
    let member: PrimaryGroup.Member?

    var isRequested: Bool { isOnCommandLine || member?.isEnding == true || ImportFolder.isCutOverRequested(in: folder) }

    /// Returns whether to cut over now. `isQuiet` means that the source gets no writes, and that the cluster has all its changes.
    func isDue(isQuiet: Bool) -> Bool {
        let isReady = isQuiet && isRequested
        return (member?.report(isQuiet: isReady) ?? true) && isReady
    }
}
