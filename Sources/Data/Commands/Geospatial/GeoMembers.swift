import DecreeRESP
import DecreeRows

/// Geo commands reuse sorted set operations, since a member's score is the number of its `GeoCell`.
extension SortedSetAdd {
    static let geospatialCommands: [DataCommand] = [
        // `GEOADD key [NX | XX] [CH] longitude latitude member …`
        DataCommand(
            "geoadd", arity: -5, .slowWrite, keys: .updatesKey, .geo, since: "3.2.0", complexity: "O(log(N)) for each member",
            "Adds members to a sorted set whose scores are their geographic positions."
        ) { request in
            var arguments = request.options(from: 2)
            let options = Options(taking: ["NX": .onlyNew, "XX": .onlyExisting, "CH": .countsChanged], from: &arguments)
            guard arguments.hasMore, arguments.remainingCount.isMultiple(of: 3), !options.isSuperset(of: [.onlyNew, .onlyExisting])
            else { throw RequestError.syntax }
            let members = try stride(from: arguments.index, to: request.count, by: 3).map {
                let cell = GeoCell(of: try GeoPoint(request, at: $0))
                return ScoredMember(member: try request.value($0 + 2), score: Score(Double(cell.number)))
            }
            return .write(SortedSetAdd(key: try request.key(1), options: options, members: members), .integer)
        }
    ]
}

extension GetMembers {
    static let geospatialCommands: [DataCommand] = [
        DataCommand("geodist", arity: -4, [.readonly], keys: .reads, .geo, since: "3.2.0", "Returns how far apart two members are.") {
            guard $0.count <= 5 else { throw RequestError.syntax }
            let unit = $0.count == 5 ? try GeoUnit($0, at: 4) : .metres
            let members = [try $0.value(2), try $0.value(3)]
            let form = ReplyForm.points { points in
                guard points.count == 2, let from = points[0], let to = points[1] else { return .null }
                return .text(unit.text(from.distance(to: to)))
            }
            return .read(GetMembers(key: try $0.key(1), kind: .sortedSet, members: members), form)
        },
        DataCommand("geohash", arity: -2, [.readonly], keys: .reads, .geo, since: "3.2.0", "Returns the geohashes of members.") {
            try parse($0, .sortedSet, .points { .strings($0.map { $0?.geohash }) })
        },
        DataCommand(
            "geopos", arity: -2, [.readonly], keys: .reads, .geo, since: "3.2.0", "Returns the longitudes and latitudes of members."
        ) { try parse($0, .sortedSet, .points { .array($0.map { $0?.reply ?? .nullArray }) }) },
    ]
}

extension ReplyForm {
    /// Returns a reply form that passes each member's position to `make`, or nil for a member that does not exist.
    fileprivate static func points(_ make: @escaping @Sendable ([GeoPoint?]) -> Reply) -> ReplyForm {
        .values { make($0.map { Score(answered: $0).map(GeoPoint.init) }) }
    }
}
