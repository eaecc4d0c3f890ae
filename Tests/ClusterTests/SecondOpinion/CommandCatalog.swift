import DecreeRandomness
import Foundation

/// A set of keys: the key names in the templates, each between this prefix and suffix.
struct KeyFamily: Sendable {
    let prefix: String
    var suffix = ""

    func contains(_ key: String) -> Bool { key.hasPrefix(prefix) && key.hasSuffix(suffix) }
}

/// The templates of Tests/SecondOpinion/commands.txt, from which random commands are drawn. That file explains its notation.
struct CommandCatalog: Sendable {
    /// Where a command may be sent, and what may differ between two correct replies to it.
    enum Trait: String, Sendable {
        /// Never in a transaction or a script.
        case plain
        /// Never in a script.
        case unscripted
        /// Its first argument is a key that expires within a moment. The client waits for that.
        case expires
        /// The items of the reply have no order.
        case unordered
        /// The items are pairs, which have no order.
        case pairs
        /// The reply is a cursor and items.
        case page
        /// The reply is a time in this unit, and depends on when the server received a command.
        case seconds, milliseconds
        /// The third part of each item is an idle time.
        case idle
        /// The items describe consumer groups. Redis 7.2 changed how their consumers and their lag are counted.
        case groups
        /// The last digits of numbers may differ, and so may the sign of 0.
        case decimal
    }

    struct Command: Sendable {
        let words: [String]
        var traits: Set<Trait> = []
    }

    struct Malformed: Error, CustomStringConvertible {
        let description: String
    }

    /// Weights are implemented by repetition: an alternative or a template with weight n appears n times.
    private var rules: [String: [[String]]] = [:]
    private var templates: [Command] = []
    private var finalReads: [String: [Command]] = [:]

    init() throws {
        let tests = URL(fileURLWithPath: #filePath).pathComponents.dropLast(3)
        let text = try String(contentsOfFile: NSString.path(withComponents: tests + ["SecondOpinion", "commands.txt"]), encoding: .utf8)
        for line in text.split(separator: "\n") where !line.hasPrefix("#") {
            if let rule = line.wholeMatch(of: /([a-z]+): (.+)/) {
                rules[String(rule.1)] = rule.2.split(separator: ",").flatMap(Self.weighted)
            } else {
                try add(template: line)
            }
        }
        let named = text.matches(of: /\$([a-z]+)/).map { String($0.1) }
        if let unknown = named.first(where: { rules[$0] == nil && $0 != "name" }) { throw Malformed(description: "no rule \(unknown)") }
    }

    /// A command whose keys are of this family.
    func draw(_ family: KeyFamily, without excluded: Set<Trait>, _ random: inout SplitMix64) -> Command {
        while true {
            let template = templates[random.number(below: templates.count)]
            guard template.traits.isDisjoint(with: excluded) else { continue }
            return Command(words: expand(template.words, family, &random), traits: template.traits)
        }
    }

    /// The commands that read a key's entire contents.
    func reads(of key: String, type: String) -> [Command] {
        (finalReads["all", default: []] + finalReads[type, default: []]).map { template in
            Command(words: template.words.map { $0 == "@" ? key : $0 }, traits: template.traits)
        }
    }

    private mutating func add(template line: Substring) throws {
        let parts = line.split(separator: ";")
        var traits: Set<Trait> = []
        var finalType: String?
        for name in parts.dropFirst().flatMap({ $0.split(separator: " ") }) {
            if name.hasPrefix("final:") {
                finalType = String(name.dropFirst("final:".count))
            } else if let trait = Trait(rawValue: String(name)) {
                traits.insert(trait)
            } else {
                throw Malformed(description: "no trait \(name): \(line)")
            }
        }
        let commands = Self.weighted(parts[0]).map { Command(words: $0, traits: traits) }
        if let finalType { finalReads[finalType, default: []] += commands } else { templates += commands }
    }

    private static func weighted(_ text: Substring) -> [[String]] {
        let words = text.split(separator: " ").map(String.init)
        guard let first = words.first, first.hasSuffix("*"), let weight = Int(first.dropLast()) else { return [words] }
        return Array(repeating: Array(words.dropFirst()), count: weight)
    }

    private func expand(_ tokens: [String], _ family: KeyFamily, _ random: inout SplitMix64) -> [String] {
        var words: [String] = []
        for token in tokens {
            let choices = token.split(separator: "|", omittingEmptySubsequences: false)
            let choice = choices[random.number(below: choices.count)]
            if choice.hasPrefix("$"), let rule = rules[String(choice.filter(\.isLetter))] {
                let count = choice.hasSuffix("?") ? random.number(below: 2) : choice.hasSuffix("+") ? 1 + random.number(below: 4) : 1
                for _ in 0..<count {
                    let alternative = rule[random.number(below: rule.count)]
                    words += expand(alternative, family, &random)
                }
            } else if choice.hasPrefix("@") {
                words.append(family.prefix + choice.dropFirst() + family.suffix)
            } else if !choice.isEmpty {
                words.append(choice == "''" ? "" : String(choice))
            }
        }
        return words
    }
}
