import KeyValue

extension ProcedureRun {
    func geoSearch(_ verb: GeoSearchVerb, _ arguments: Arguments) throws(RequestError) -> Reply {
        let (key, search) = try engine.parser.geoSearch(verb, arguments)
        guard let area = search.area, let center = try center(of: search, key) else {
            return try answer([], to: search)
        }
        var matches = try find(key, area, center, countMax: search.takesAny ? search.countMax : nil)
        if let isAscending = search.isAscending {
            matches.sort { isAscending ? $0.distance < $1.distance : $0.distance > $1.distance }
        }
        return try answer(Array(matches.prefix(search.countMax ?? .max)), to: search)
    }

    /// Nil if there is no such key.
    private func center(of search: GeoSearch, _ key: [UInt8]) throws(RequestError) -> GeoPoint? {
        let size = CollectionCommand(.count, [key], numbers: [Int64(Collection.Kind.sortedSet.rawValue)])
        guard case .integer(let count) = try ask(size), count > 0 else { return nil }
        switch search.center {
        case .point(let point)?: return point
        case .member(let member)?:
            guard case .values(let scores) = try ask(CollectionCommand(.sortedScores, [key], items: [member])),
                let score = scores.first?.flatMap({ Double(String(decoding: $0, as: UTF8.self)) })
            else { throw RequestError("ERR could not decode requested zset member") }
            return GeoPoint(GeoCell(score: score))
        case nil: return nil
        }
    }

    private func ask(_ command: CollectionCommand) throws(RequestError) -> Outcome { try answer(.collection(command)) }

    private func find(_ key: [UInt8], _ area: GeoSearch.Area, _ center: GeoPoint, countMax: Int?) throws(RequestError) -> [GeoMatch] {
        var matches: [GeoMatch] = []
        for cell in area.cells(around: center) {
            let scores = cell.scores
            let range = SortedSetRange(.scores(.with(Score(Double(scores.lowerBound))), .without(Score(Double(scores.upperBound)))))
            guard case .values(let found) = try ask(CollectionCommand(.sortedRange, [key], numbers: range.numbers, items: range.items))
            else {
                continue
            }
            for place in stride(from: 0, to: found.count - 1, by: 2) {
                guard let member = found[place], let score = found[place + 1].flatMap({ Double(String(decoding: $0, as: UTF8.self)) })
                else {
                    continue
                }
                let point = GeoPoint(GeoCell(score: score))
                guard let distance = area.distance(center, point) else { continue }
                matches.append(GeoMatch(member: member, score: score, point: point, distance: distance))
                if let countMax, matches.count >= countMax { return matches }
            }
        }
        return matches
    }

    private func answer(_ matches: [GeoMatch], to search: GeoSearch) throws(RequestError) -> Reply {
        if let destination = search.destination { return try store(matches, search, destination) }
        guard search.withPoint || search.withDistance || search.withCell else { return .array(matches.map { .bulk($0.member) }) }
        return .array(
            matches.map { match in
                var parts = [Reply.bulk(match.member)]
                if search.withDistance { parts.append(.text(search.unit.text(match.distance))) }
                if search.withCell { parts.append(.integer(Int64(match.score))) }
                if search.withPoint { parts.append(Reply(match.point)) }
                return .array(parts)
            })
    }

    private func store(_ matches: [GeoMatch], _ search: GeoSearch, _ destination: [UInt8]) throws(RequestError) -> Reply {
        _ = try write(.delete(keys: [destination]))
        guard !matches.isEmpty else { return .integer(0) }
        let scores = matches.map { Score(search.storesDistance ? $0.distance / search.unit.metres : $0.score).operand }
        _ = try write(.collection(CollectionCommand(.sortedAdd, [destination], numbers: [0] + scores, items: matches.map(\.member))))
        return .integer(Int64(matches.count))
    }
}

extension Reply {
    init(_ point: GeoPoint) { self = .array([.decimal(point.longitude.shortText), .decimal(point.latitude.shortText)]) }
}

extension Double {
    /// All digits up to 17 decimals, without zeros at the end.
    fileprivate var shortText: String {
        let text = text(decimals: 17)
        let end = text.lastIndex { $0 != "0" } ?? text.startIndex
        return String(text[end] == "." ? text[..<end] : text[...end])
    }
}

/// How the scores of members are answered.
enum GeoForm: Hashable, Sendable {
    case positions, hashes
    case distance(GeoUnit)
}

extension Reply {
    /// `scores` as the sorted set has them; nil for each member that is absent.
    init(_ form: GeoForm, _ scores: [[UInt8]?]) {
        let points = scores.map { score in
            score.flatMap { Double(String(decoding: $0, as: UTF8.self)) }.map { GeoPoint(GeoCell(score: $0)) }
        }
        switch form {
        case .positions: self = .array(points.map { $0.map { Reply($0) } ?? .nullArray })
        case .hashes: self = .array(points.map { $0.map { .bulk($0.geohash) } ?? .null })
        case .distance(let unit):
            guard points.count == 2, let from = points[0], let to = points[1] else {
                self = .null
                return
            }
            self = .text(unit.text(from.distance(to: to)))
        }
    }
}
