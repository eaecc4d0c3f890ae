import DecreeRows

/// Which members of a sorted set a search finds, and in which order.
struct GeoQuery: Equatable, Sendable {
    enum Center: Equatable {
        case point(GeoPoint)
        case member(Bytes)
    }

    /// The search area. Lengths are in metres.
    enum Area: Equatable {
        case circle(radius: Double)
        case box(width: Double, height: Double)
        /// The polygon's vertices. The query's center is their centroid.
        case polygon([GeoPoint])
    }

    /// The order of the results. The raw values are part of the encoding.
    enum Order: Int64 {
        case unsorted, nearestFirst, farthestFirst
    }

    struct Match {
        let member: Bytes
        let score: Score
        /// The distance from the search's center, in metres.
        let distance: Double
    }

    var key: Key = []
    var center: Center = .member([])
    var area: Area = .circle(radius: 0)
    var order: Order = .unsorted
    var countMax: Int = .max
    /// `ANY`: whether the search stops at the first `countMax` matches, even if there are nearer ones.
    var stopsAtCountMax: Bool = false

    /// Numbers that the center and the area do not use are encoded as 0. A center member, or a polygon's vertices, follow as a string.
    mutating func operands(_ coder: inout OperandCoder) {
        var member = Bytes?.none
        var longitude = Score(0)
        var latitude = Score(0)
        switch center {
        case .point(let point):
            longitude = Score(point.longitude)
            latitude = Score(point.latitude)
        case .member(let name): member = name
        }
        var (shape, across, up): (UInt8, Score, Score) =
            switch area {
            case .circle(let radius): (0, Score(radius), Score(0))
            case .box(let width, let height): (1, Score(width), Score(height))
            case .polygon(let corners): (2, Score(Double(corners.count)), Score(0))
            }
        if case .polygon(let corners) = area { member = corners.flatMap { Score($0.longitude).bytes + Score($0.latitude).bytes } }
        coder.key(&key, .read)
        coder.score(&longitude)
        coder.score(&latitude)
        coder.number(&shape)
        coder.score(&across)
        coder.score(&up)
        coder.rawRepresentable(&order)
        coder.number(&countMax)
        coder.flag(&stopsAtCountMax)
        coder.trailingString(&member)
        let point = GeoPoint(longitude: longitude.number, latitude: latitude.number)
        coder.require(point.isValid && across.number >= 0 && up.number >= 0 && countMax > 0, "a geospatial search")
        guard shape < 2 else {
            let bytes = member ?? []
            func number(at offset: Int) -> Double { Double(bitPattern: bytes.bigEndianNumber(at: offset)) }
            let corners: [GeoPoint] = stride(from: 0, to: bytes.count, by: 16).map {
                GeoPoint(longitude: number(at: $0), latitude: number(at: $0 + 8))
            }
            coder.require(shape == 2 && corners.count >= 3 && corners.allSatisfy(\.isValid), "a polygon")
            return (center, area) = (.point(point), .polygon(corners))
        }
        center = member.map(Center.member) ?? .point(point)
        area = shape == 1 ? .box(width: across.number, height: up.number) : .circle(radius: across.number)
    }

    func matches(in rows: some ReadableRows, candidatesMax: Int = .max) throws -> Result<[Match], CommandFailure> {
        guard let set = try rows.collection(of: key, .sortedSet) else { return .success([]) }
        let origin: GeoPoint? =
            switch center {
            case .point(let point): point
            case .member(let member): try rows.score(of: member, in: set).map(GeoPoint.init)
            }
        guard let origin else { return .failure(.noCenterMember) }
        var matches: [Match] = []
        var remaining = min(candidatesMax, .max - 1)
        search: for scores in area.cells(around: origin).map(\.scoreRange) {
            let lower = Score(Double(scores.lowerBound))
            let upper = Score(Double(scores.upperBound))
            let bounds = SortedSetRange.Bounds.scores(.init(kind: .inclusive, value: lower), .init(kind: .exclusive, value: upper))
            let range = SortedSetRange(bounds: bounds, count: Int64(remaining) + 1)
            guard let candidates = try rows.scoredMembers(in: range, of: set) else { return .failure(.answersTooLarge) }
            guard candidates.count <= remaining else { return .failure(.needsProcedure) }
            remaining -= candidates.count
            for candidate in candidates {
                guard let distance = area.distance(origin, GeoPoint(candidate.score)) else { continue }
                matches.append(Match(member: candidate.member, score: candidate.score, distance: distance))
                if stopsAtCountMax, matches.count == countMax { break search }
            }
        }
        if order == .unsorted { return .success(Array(UnsortedGeoOrder(of: area, around: origin).sorted(matches).prefix(countMax))) }
        matches.sort { order == .nearestFirst ? $0.distance < $1.distance : $0.distance > $1.distance }
        return .success(Array(matches.prefix(countMax)))
    }
}

extension GeoQuery.Area {
    /// Returns the point's distance from `center`, or nil if the point is outside the area.
    func distance(_ center: GeoPoint, _ point: GeoPoint) -> Double? {
        switch self {
        case .circle(let radius):
            let distance = center.distance(to: point)
            return distance <= radius ? distance : nil
        case .box(let width, let height):
            guard GeoPoint.distance(center.latitude, point.latitude) <= height / 2 else { return nil }
            let across = GeoPoint(longitude: center.longitude, latitude: point.latitude).distance(to: point)
            return across <= width / 2 ? center.distance(to: point) : nil
        case .polygon(let corners):
            // A point is inside if a line from it to the east crosses an odd number of edges.
            let crossings: Int = zip(corners, corners.dropFirst() + corners.prefix(1)).count { one, two in
                guard (one.latitude > point.latitude) != (two.latitude > point.latitude) else { return false }
                let share = (point.latitude - one.latitude) / (two.latitude - one.latitude)
                return point.longitude < one.longitude + share * (two.longitude - one.longitude)
            }
            return crossings.isMultiple(of: 2) ? nil : center.distance(to: point)
        }
    }

    /// Cells that cover the area.
    func cells(around center: GeoPoint) -> [GeoCell] {
        func degrees(_ across: Double, _ up: Double) -> (Double, Double) {
            (GeoPoint.degrees(across, alongParallel: abs(center.latitude) + GeoPoint.degrees(up)), GeoPoint.degrees(up))
        }
        let (width, height): (Double, Double) =
            switch self {
            case .circle(let radius): degrees(radius, radius)
            case .box(let width, let height): degrees(width / 2, height / 2)
            case .polygon(let corners):
                corners.reduce((0, 0)) { (max($0.0, abs($1.longitude - center.longitude)), max($0.1, abs($1.latitude - center.latitude))) }
            }
        // A cell and its neighbours cover every point within one cell's width and height.
        var bitsPerAxis = GeoCell.bitsPerAxisMax
        while bitsPerAxis > 0,
            2 * GeoPoint.longitudeMax / Double(1 << bitsPerAxis) < width || 2 * GeoPoint.latitudeMax / Double(1 << bitsPerAxis) < height
        {
            bitsPerAxis -= 1
        }
        return GeoCell(of: center, bitsPerAxis: bitsPerAxis).withNeighbours(wrappingAtPoles: false)
    }
}
