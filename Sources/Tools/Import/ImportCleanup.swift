import DecreeClient
import DecreeClusterFile
import DecreeRows
import DecreeSharding

/// Deletes an import's marker keys and claim from the cluster, and restores the true expiry times. Each step is idempotent.
struct ImportCleanup {
    let target: ImportTarget

    /// Completes the writer's import. Returns the primaries of the source's Redis Cluster that are not cut over yet.
    func finish(_ writer: ImportWriter) throws -> [SlotOwnership.Primary] {
        let claims = try ImportClaims(target, key: writer.state.claimsKey)
        if writer.state.phase != .finished {
            if writer.state.phase == .writing { try writer.verifyMarkers() }
            writer.state.phase = .finishing
            try writer.save()
            try writer.removeMarkers()
            if let band = writer.state.heldRange {
                printNow("the cluster has all data\(writer.state.isMerging ? " of this source" : ""). Its TTLs are being set")
                let list = writer.state.listsAllHeldKeys == true ? writer.expiryWatch?.list : nil
                try releaseExpiryTimes(band, of: writer.state.id, claims, list, includesFields: writer.state.holdsFields)
            }
            writer.state.phase = .finished
            try writer.save()
        }
        return try claims.finish(writer.state)
    }

    func abandon(_ state: ImportState, of source: String, in folder: ImportFolder) throws {
        guard state.hasSource(source), state.cluster == target.cluster.name else {
            throw ExitFailure.configuration("\(folder.path) has an import of \(state.source) into \(state.cluster): name another --data")
        }
        let claims = try ImportClaims(target, key: state.claimsKey)
        // First record that the markers will be gone, so that the import can't resume without them if this command is interrupted.
        var lost = state
        lost.hasLostKeys = true
        try folder.save(lost)
        try abandon(state.id, holding: state.phase == .finished ? nil : state.heldRange, claims)
    }

    /// Abandons the imports whose claims match. Returns false if no claim matches.
    func abandonClaims(where isMeant: (ImportClaims.Claim) -> Bool) throws -> Bool {
        let claims = try ImportClaims(target, key: nil)
        let found = try claims.all().filter(isMeant)
        for claim in found { try abandon(claim.id, holding: claim.phase == .finished ? nil : claim.band, claims) }
        return !found.isEmpty
    }

    private func abandon(_ id: String, holding band: Range<Int64>?, _ claims: ImportClaims) throws {
        let name = Bytes(word: "\(ImportWriter.markerKeyPrefix)\(id):")
        for (database, _) in try target.keyCountsByDatabase() {
            try target.forEachPageOfKeys(in: database) { keys in
                let markers = keys.filter { $0.firstRange(of: name) != nil }
                _ = try target.ask(markers.map { [Bytes(word: "DEL"), $0] }, in: database)
            }
        }
        if let band { try releaseExpiryTimes(band, of: id, claims, nil, includesFields: true) }
        try claims.remove(id)
    }

    private func releaseExpiryTimes(_ band: Range<Int64>, of id: String, _ claims: ImportClaims, _ list: ExpiryList?, includesFields: Bool)
        throws
    {
        let otherImports = try claims.beginRelease(of: id, in: band)
        if let other = otherImports.first(where: { $0.slots == nil || $0.band != band }) {
            throw ExitFailure.unavailable("the TTLs can't be told from those of the import of \(other.source): end that one first")
        }
        var progress = ThrottledProgressLine()
        try HeldExpiryRelease(target: target, band: band, otherImports: otherImports, includesFields: includesFields).run(list) {
            progress.print("has looked at the TTLs of \(counted($0, "key"))")
        }
    }
}
