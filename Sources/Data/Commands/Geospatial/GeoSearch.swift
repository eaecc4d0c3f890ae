import DecreeRESP
import DecreeRows

/// Returns three values for each match: the member, and the bits of its score and of its distance in metres.
struct GeoSearch: ReadOperation {
    var query = GeoQuery()
    /// A search that must examine more members than this fails with `needsProcedure`.
    var candidatesMax: Int = .max

    static let commands: [DataCommand] = [
        command(
            "georadius", arity: -6, .radius, mayStore: true, since: "3.2.0",
            "Returns or stores the members around a place. GEOSEARCH is the newer name."),
        command("georadius_ro", arity: -6, .radius, since: "3.2.10", "Returns the members around a place. GEOSEARCH is the newer name."),
        command(
            "georadiusbymember", arity: -5, .radiusByMember, mayStore: true, since: "3.2.0",
            "Returns or stores the members around another one. GEOSEARCH is the newer name."),
        command(
            "georadiusbymember_ro", arity: -5, .radiusByMember, since: "3.2.10",
            "Returns the members around another one. GEOSEARCH is the newer name."),
        command("geosearch", arity: -7, .search, since: "6.2.0", "Returns the members in a circle or a box."),
    ]

    private static func command(
        _ name: String, arity: Int, _ syntax: GeoRequest.Syntax, mayStore: Bool = false, since: String, _ summary: String
    ) -> DataCommand {
        DataCommand(
            name, arity: arity, mayStore ? .slowWrite + [.movableKeys] : [.readonly], keys: .reads, .geo, since: since,
            complexity: "O(N+log(M))", summary
        ) { try GeoRequest($0, syntax, takesStoreOption: mayStore).command($0.parser) }
    }

    var code: OperationCode { .collection(120, level: 3) }
    var hasLinearCost: Bool { false }
    var hasProcedureFallback: Bool { true }
    var scriptVariant: GeoSearch { GeoSearch(query: query) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.number(&candidatesMax)
        coder.require(candidatesMax >= 0, "the limit of a geospatial search")
        query.operands(&coder)
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        switch try query.matches(in: rows, candidatesMax: candidatesMax) {
        case .success(let matches): .values(matches.flatMap { [$0.member, $0.score.bytes, Score($0.distance).bytes] })
        case .failure(let failure): .failed(failure)
        }
    }
}

/// Replaces the destination with the matches. Returns their number.
struct GeoSearchStore: ComputedWrite {
    var destination: Key = []
    /// Whether the scores are distances in `unit`, and not positions.
    var storesDistance: Bool = false
    var unit: GeoUnit = .metres
    var query = GeoQuery()

    static let commands: [DataCommand] = .single(
        "geosearchstore", arity: -8, .slowWrite, keys: .storesFromSource, .geo, since: "6.2.0", complexity: "O(N+log(M))",
        "Stores the members in a circle or a box as a sorted set."
    ) { try GeoRequest($0, .searchAndStore, takesStoreOption: false).command($0.parser) }

    var code: OperationCode { .collection(121, level: 3) }
    var needsProcedure: Bool { true }
    var hasProcedureFallback: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&destination, .write)
        coder.flag(&storesDistance)
        coder.rawRepresentable(&unit)
        query.operands(&coder)
    }

    func effects(on rows: some ReadableRows, in context: OperationContext) throws -> (outcome: Outcome, writes: [any WriteOperation]) {
        switch try query.matches(in: rows) {
        case .success(let matches):
            let members = matches.map {
                ScoredMember(member: $0.member, score: storesDistance ? Score($0.distance / unit.metres) : $0.score)
            }
            let addition: [any WriteOperation] = members.isEmpty ? [] : [SortedSetAdd(key: destination, members: members)]
            return (.integer(Int64(members.count)), [DeleteKeys(keys: [destination])] + addition)
        case .failure(let failure): return (.failed(failure), [])
        }
    }

    func events(for key: Key) -> [KeyEvent] { [.sortedSet("zadd")] }
    func events(forRemoved key: Key) -> [KeyEvent] { [.del] }

    var redisCommand: CommandText {
        // This operation is never logged; only its effects are.
        .unavailable
    }
}

/// `GEOSEARCH key <FROMMEMBER member | FROMLONLAT longitude latitude> <BYRADIUS radius unit | BYBOX width height unit> …`,
/// `GEORADIUS key longitude latitude radius unit …`, and their relatives.
private struct GeoRequest {
    enum Syntax { case search, searchAndStore, radius, radiusByMember }

    private var query = GeoQuery()
    private var center: GeoQuery.Center?
    private var area: GeoQuery.Area?
    private var hasCount: Bool = false
    private var unit: GeoUnit = .metres
    private var withCoordinates: Bool = false
    private var withDistance: Bool = false
    private var withGeohash: Bool = false
    private var destination: Key?
    private var storesDistance: Bool = false

    private var hasDetails: Bool { withCoordinates || withDistance || withGeohash }

    init(_ request: CommandRequest, _ syntax: Syntax, takesStoreOption: Bool) throws {
        var options = request.options(from: syntax == .searchAndStore ? 3 : 2)
        switch syntax {
        case .search: break
        case .searchAndStore: destination = try request.key(1)
        case .radius, .radiusByMember:
            center = syntax == .radius ? .point(try options.point()) : .member(try options.bytes())
            try parseArea(from: &options, isBox: false)
        }
        while options.hasMore { try parseOption(from: &options, syntax, takesStoreOption: takesStoreOption) }
        if case .polygon(let corners)? = area {
            guard center == nil else { throw RequestError.syntax }
            center = .point(GeoPoint(centroidOf: corners))
        }
        guard let center else { throw RequestError("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for \(request.name)") }
        guard let area else { throw RequestError("ERR exactly one of BYRADIUS, BYBOX and BYPOLYGON can be specified for \(request.name)") }
        guard !query.stopsAtCountMax || hasCount else { throw RequestError("ERR the ANY argument requires COUNT argument") }
        if destination != nil, hasDetails {
            let name = syntax == .searchAndStore ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS"
            throw RequestError("ERR \(name) is not compatible with WITHDIST, WITHHASH and WITHCOORD options")
        }
        // With a count, Redis returns the nearest members.
        if hasCount, !query.stopsAtCountMax, query.order == .unsorted { query.order = .nearestFirst }
        query.key = try request.key(syntax == .searchAndStore ? 2 : 1)
        query.center = center
        query.area = area
    }

    private mutating func parseOption(from options: inout CommandOptions, _ syntax: Syntax, takesStoreOption: Bool) throws {
        switch options.request.word(try options.next()) {
        case "WITHCOORD": withCoordinates = true
        case "WITHDIST": withDistance = true
        case "WITHHASH": withGeohash = true
        case "ASC": query.order = .nearestFirst
        case "DESC": query.order = .farthestFirst
        case "ANY": query.stopsAtCountMax = true
        case "COUNT":
            query.countMax = Int(try options.integer(from: 1, else: "ERR COUNT must be > 0"))
            hasCount = true
        case "STOREDIST" where syntax == .searchAndStore: storesDistance = true
        case "STORE" where takesStoreOption:
            destination = try options.key()
            storesDistance = false
        case "STOREDIST" where takesStoreOption:
            destination = try options.key()
            storesDistance = true
        case "FROMMEMBER" where center == nil: center = .member(try options.bytes())
        case "FROMLONLAT" where center == nil && options.remainingCount >= 2: center = .point(try options.point())
        case "BYPOLYGON" where area == nil && options.hasMore && !takesStoreOption: try parsePolygon(from: &options)
        case "BYRADIUS" where area == nil && options.remainingCount >= 2: try parseArea(from: &options, isBox: false)
        case "BYBOX" where area == nil && options.remainingCount >= 3: try parseArea(from: &options, isBox: true)
        default: throw RequestError.syntax
        }
    }

    /// `count longitude latitude …`
    private mutating func parsePolygon(from options: inout CommandOptions) throws {
        let count = try options.integer(from: .min, else: "ERR invalid number of vertices")
        guard count >= 3, count <= options.remainingCount / 2 else {
            throw RequestError("ERR GEOSEARCH BYPOLYGON must have at least 3 vertices")
        }
        // Limit the vertices, since each candidate is tested against every edge.
        guard count <= 1024 else { throw RequestError(limit: "ERR a polygon may have at most 1024 vertices: simplify it") }
        area = .polygon(try (0..<count).map { _ in try options.point() })
    }

    /// `radius unit` or `width height unit`
    private mutating func parseArea(from options: inout CommandOptions, isBox: Bool) throws {
        let request = options.request
        unit = try GeoUnit(request, at: options.index + (isBox ? 2 : 1))
        let lengths = try (isBox ? ["width", "height"] : ["radius"]).map { name in
            let length = try request.score(options.next(), else: "ERR need numeric \(name)").number
            guard length >= 0 else { throw RequestError("ERR \(isBox ? "height or width" : name) cannot be negative") }
            return length * unit.metres
        }
        _ = try options.next()
        area = isBox ? .box(width: lengths[0], height: lengths[1]) : .circle(radius: lengths[0])
    }

    func command(_ parser: CommandParser) -> ParsedCommand {
        if let destination {
            return .write(GeoSearchStore(destination: destination, storesDistance: storesDistance, unit: unit, query: query), .integer)
        }
        let form = ReplyForm.values { values in
            .array(
                stride(from: 0, to: values.count - 2, by: 3).map {
                    reply(values[$0], Score(bytes: values[$0 + 1] ?? []), distance: Score(bytes: values[$0 + 2] ?? []).number)
                })
        }
        return .read(GeoSearch(query: query, candidatesMax: parser.geoCandidatesMax), form)
    }

    private func reply(_ member: Bytes?, _ score: Score, distance: Double) -> Reply {
        guard hasDetails else { return .string(member) }
        var parts = [Reply.string(member)]
        if withDistance { parts.append(.text(unit.text(distance))) }
        if withGeohash { parts.append(.integer(Int64(GeoCell(score: score.number).number))) }
        if withCoordinates { parts.append(GeoPoint(score).reply) }
        return .array(parts)
    }
}

extension CommandOptions {
    /// `longitude latitude`
    fileprivate mutating func point() throws -> GeoPoint {
        let (index, _) = (try next(), try next())
        return try GeoPoint(request, at: index)
    }
}
