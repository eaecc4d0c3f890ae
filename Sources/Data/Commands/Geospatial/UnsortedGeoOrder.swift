import DecreeRows
import Glibc

/// Reproduces the order in which Redis returns an unsorted geospatial search: by the nine grid cells that Redis would read, and by score
/// within each. Decree's search reads different cells, since Redis's cells do not always cover the area.
struct UnsortedGeoOrder {
    private static let halfEquatorMetres: Double = 20_037_726.37

    private let cells: [Range<UInt64>]

    init(of area: GeoQuery.Area, around center: GeoPoint) {
        let (radius, corners): (Double, [GeoPoint]) = Self.radiusAndCorners(of: area, around: center)
        let fitting = (0..<32).count { radius * Double(1 << $0) < Self.halfEquatorMetres } - 1
        let nearPole = [66.0, 80.0].count { abs(center.latitude) > $0 }
        let estimate = GeoCell(of: center, bitsPerAxis: min(max(fitting - nearPole, 1), GeoCell.bitsPerAxisMax))
        let isEnough = estimate.bitsPerAxis == 1 || Self.neighboursCoverBox(of: estimate, reach: corners[0], corners[1])
        cells = (isEnough ? estimate : GeoCell(of: center, bitsPerAxis: estimate.bitsPerAxis - 1)).withNeighbours(wrappingAtPoles: true)
            .map(\.scoreRange)
    }

    /// Sorts the matches into Redis's order. Those with equal scores must already be sorted by member.
    func sorted(_ matches: [GeoQuery.Match]) -> [GeoQuery.Match] {
        let ranks: [(cell: Int, score: Double)] = matches.map { match in
            let score = match.score.number
            return (cells.firstIndex { Double($0.lowerBound) <= score && score < Double($0.upperBound) } ?? cells.count, score)
        }
        return matches.indices.sorted { ranks[$0] < ranks[$1] }.map { matches[$0] }
    }

    /// The radius in metres, and the south-western and north-eastern corners of a bounding box.
    private static func radiusAndCorners(of area: GeoQuery.Area, around center: GeoPoint) -> (radius: Double, corners: [GeoPoint]) {
        func corners(across: Double, up: Double) -> [GeoPoint] {
            let height = GeoPoint.degrees(up)
            let width = GeoPoint.degrees(across) / cos((abs(center.latitude) + height) * Double.pi / 180)
            return [
                GeoPoint(longitude: center.longitude - width, latitude: center.latitude - height),
                GeoPoint(longitude: center.longitude + width, latitude: center.latitude + height),
            ]
        }
        switch area {
        case .circle(let radius): return (radius, corners(across: radius, up: radius))
        case .box(let width, let height): return (hypot(width, height) / 2, corners(across: width / 2, up: height / 2))
        case .polygon(let points):
            func ends(_ numbers: [Double]) -> [Double] { [numbers.min() ?? 0, numbers.max() ?? 0] }
            let box: [GeoPoint] = ends(points.map(\.longitude)).flatMap { longitude in
                ends(points.map(\.latitude)).map { GeoPoint(longitude: longitude, latitude: $0) }
            }
            return (box.map(center.distance(to:)).max() ?? 0, [box[0], box[3]])
        }
    }

    /// Whether the cell and its neighbours cover the bounding box. Neighbours wrap around at the map's edges.
    private static func neighboursCoverBox(of cell: GeoCell, reach southWest: GeoPoint, _ northEast: GeoPoint) -> Bool {
        func reach(_ index: UInt32, _ bound: Double, _ lower: Double, _ upper: Double) -> Bool {
            let size = 2 * bound / Double(cell.cellsPerSide)
            let previous = (Int(index) + cell.cellsPerSide - 1) % cell.cellsPerSide
            let next = (Int(index) + 1) % cell.cellsPerSide
            let start = Double(previous) * size - bound
            let end = Double(next + 1) * size - bound
            return start <= lower && upper <= end
        }
        return reach(cell.column, GeoPoint.longitudeMax, southWest.longitude, northEast.longitude)
            && reach(cell.row, GeoPoint.latitudeMax, southWest.latitude, northEast.latitude)
    }
}
