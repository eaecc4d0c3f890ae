import DecreeRESP
import DecreeRows
import Glibc

/// A point on earth, in degrees. As in Redis, a sorted set stores it as a score: the number of its grid cell, which is about 0.6 m wide.
struct GeoPoint: Hashable {
    static let latitudeMax: Double = 85.05112878
    static let longitudeMax: Double = 180.0
    private static let earthRadiusMetres: Double = 6_372_797.560856

    var longitude: Double
    var latitude: Double

    init(longitude: Double, latitude: Double) {
        self.longitude = longitude
        self.latitude = latitude
    }

    /// Parses `longitude latitude` from the arguments at `index`.
    init(_ request: CommandRequest, at index: Int) throws(RequestError) {
        self.init(longitude: try request.score(index).number, latitude: try request.score(index + 1).number)
        guard isValid else {
            throw RequestError("ERR invalid longitude,latitude pair \(longitude.text(decimals: 6)),\(latitude.text(decimals: 6))")
        }
    }

    var isValid: Bool { abs(longitude) <= Self.longitudeMax && abs(latitude) <= Self.latitudeMax }

    var reply: Reply { .array([.decimal(longitude.trimmedDecimalText), .decimal(latitude.trimmedDecimalText)]) }

    /// The center of the cell that a member's score encodes.
    init(_ score: Score) {
        let cell = GeoCell(score: score.number)
        func middle(_ index: UInt32, _ bound: Double) -> Double {
            let ends = [Double(index), Double(index) + 1].map { -bound + $0 / Double(cell.cellsPerSide) * (2 * bound) }
            return (ends[0] + ends[1]) / 2
        }
        longitude = middle(cell.column, Self.longitudeMax)
        latitude = middle(cell.row, Self.latitudeMax)
    }

    /// Returns the great-circle distance in metres.
    func distance(to other: GeoPoint) -> Double {
        let acrossHalf = sin(Self.radians(other.longitude - longitude) / 2)
        guard acrossHalf != 0 else { return Self.distance(latitude, other.latitude) }
        let upHalf = sin(Self.radians(other.latitude - latitude) / 2)
        let share = upHalf * upHalf + cos(Self.radians(latitude)) * cos(Self.radians(other.latitude)) * acrossHalf * acrossHalf
        // Clamp, since rounding may push the argument slightly above 1.
        return 2 * Self.earthRadiusMetres * asin(min(1, share.squareRoot()))
    }

    /// Returns the distance in metres between two latitudes along a meridian.
    static func distance(_ latitude: Double, _ other: Double) -> Double { earthRadiusMetres * abs(radians(other) - radians(latitude)) }

    /// Converts a distance in metres to degrees of latitude.
    static func degrees(_ distance: Double) -> Double { distance / earthRadiusMetres * 180 / .pi }

    /// Returns the largest difference in longitude between two points that are `distance` apart, if neither is farther from the equator
    /// than `latitude`.
    static func degrees(_ distance: Double, alongParallel latitude: Double) -> Double {
        let half = distance / earthRadiusMetres / 2
        guard latitude < 90, half < .pi / 2, sin(half) < cos(radians(latitude)) else { return 2 * longitudeMax }
        return 2 * asin(sin(half) / cos(radians(latitude))) * 180 / .pi
    }

    /// The centroid: the mean of the points' directions from the earth's center.
    init(centroidOf points: [GeoPoint]) {
        var x: Double = 0
        var y: Double = 0
        var z: Double = 0
        for point in points {
            let longitude = Self.radians(point.longitude)
            let latitude = Self.radians(point.latitude)
            x = x + cos(latitude) * cos(longitude)
            y = y + cos(latitude) * sin(longitude)
            z = z + sin(latitude)
        }
        let latitude = atan2(z, (x * x + y * y).squareRoot()) * 180 / .pi
        self.init(longitude: atan2(y, x) * 180 / .pi, latitude: min(max(latitude, -Self.latitudeMax), Self.latitudeMax))
    }

    private static func radians(_ degrees: Double) -> Double { degrees * (.pi / 180) }

    /// The standard geohash: 11 characters, with latitudes from pole to pole.
    var geohash: Bytes {
        let letters = Array("0123456789bcdefghjkmnpqrstuvwxyz".utf8)
        let number = GeoCell(of: self, bitsPerAxis: GeoCell.bitsPerAxisMax, latitudeMax: 90).number
        // The bits fill only ten characters and part of the eleventh. As in Redis, the eleventh is always `0`.
        return (0..<10).map { letters[Int(number >> UInt64(47 - 5 * $0) & 31)] } + [letters[0]]
    }
}

/// A cell of the geohash grid, in which the world is halved `bitsPerAxis` times along each axis.
struct GeoCell: Hashable {
    static let bitsPerAxisMax: Int = 26

    let bitsPerAxis: Int
    /// The cell's column, counted from the west.
    let column: UInt32
    /// The cell's row, counted from the south.
    let row: UInt32

    var cellsPerSide: Int { 1 << bitsPerAxis }

    init(bitsPerAxis: Int, column: UInt32, row: UInt32) {
        self.bitsPerAxis = bitsPerAxis
        self.column = column
        self.row = row
    }

    init(of point: GeoPoint, bitsPerAxis: Int = bitsPerAxisMax, latitudeMax: Double = GeoPoint.latitudeMax) {
        self.bitsPerAxis = bitsPerAxis
        func index(_ value: Double, _ bound: Double) -> UInt32 {
            let count = Double(1 << bitsPerAxis)
            return UInt32(min(max((value + bound) / (2 * bound) * count, 0), count - 1))
        }
        column = index(point.longitude, GeoPoint.longitudeMax)
        row = index(point.latitude, latitudeMax)
    }

    /// The cell that a member's score encodes. Any score maps to some cell.
    init(score: Double) {
        let number = score >= 0 && score < 0x1p52 ? UInt64(score) : 0
        self.init(bitsPerAxis: Self.bitsPerAxisMax, column: Self.deinterleave(number >> 1), row: Self.deinterleave(number))
    }

    /// The column and row with their bits interleaved. The cells within one larger cell have consecutive numbers.
    var number: UInt64 { Self.spreadBits(column) << 1 | Self.spreadBits(row) }

    /// The range of scores that lie in this cell. A score is the number of a cell in the finest grid.
    var scoreRange: Range<UInt64> {
        let shift = UInt64(2 * (Self.bitsPerAxisMax - bitsPerAxis))
        return number << shift..<(number + 1) << shift
    }

    /// Returns the cell, then its neighbours to the north, south, east and west, then the diagonal ones. A coarse grid has fewer of them.
    func withNeighbours(wrappingAtPoles: Bool) -> [GeoCell] {
        var cells: [GeoCell] = []
        for (east, north) in [(0, 0), (0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1)] {
            let row = wrappingAtPoles ? (Int(row) + north + cellsPerSide) % cellsPerSide : Int(row) + north
            guard 0..<cellsPerSide ~= row else { continue }
            // Columns wrap around from east to west.
            let column = (Int(column) + east + cellsPerSide) % cellsPerSide
            let cell = GeoCell(bitsPerAxis: bitsPerAxis, column: UInt32(column), row: UInt32(row))
            if !cells.contains(cell) { cells.append(cell) }
        }
        return cells
    }

    private static func spreadBits(_ value: UInt32) -> UInt64 {
        (0..<32).reduce(0) { $0 | UInt64(value >> UInt32($1) & 1) << UInt64(2 * $1) }
    }

    private static func deinterleave(_ value: UInt64) -> UInt32 {
        (0..<32).reduce(0) { $0 | UInt32(truncatingIfNeeded: value >> UInt64(2 * $1) & 1) << UInt32($1) }
    }
}

/// A unit of distance. The raw values are part of a search's encoding.
enum GeoUnit: Int64, Sendable {
    case metres, kilometres, feet, miles

    init(_ request: CommandRequest, at index: Int) throws(RequestError) {
        switch request.word(index) {
        case "M": self = .metres
        case "KM": self = .kilometres
        case "FT": self = .feet
        case "MI": self = .miles
        default: throw RequestError("ERR unsupported unit provided. please use M, KM, FT, MI")
        }
    }

    var metres: Double {
        switch self {
        case .metres: 1
        case .kilometres: 1000
        case .feet: 0.3048
        case .miles: 1609.34
        }
    }

    /// Formats a distance in metres in this unit, with four decimals.
    func text(_ distance: Double) -> String { (distance / metres).text(decimals: 4) }
}

extension Double {
    /// The number with `decimals` decimal places, as C prints it.
    package func text(decimals: Int32) -> String {
        var buffer = [CChar](repeating: 0, count: 400)
        _ = withVaList([decimals, self]) { vsnprintf(&buffer, buffer.count, "%.*f", $0) }
        return String(decoding: buffer.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    /// The number with up to 17 decimals, without trailing zeros.
    fileprivate var trimmedDecimalText: String {
        let text = text(decimals: 17)
        let end = text.lastIndex { $0 != "0" } ?? text.startIndex
        return String(text[end] == "." ? text[..<end] : text[...end])
    }
}
