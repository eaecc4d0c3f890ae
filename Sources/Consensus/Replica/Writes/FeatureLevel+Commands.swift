package import DecreePaxos
package import DecreeShardState

extension FeatureLevel {
    package init(neededFor command: Command) { self = max(.floor, FeatureLevel(rawValue: command.neededLevel)) }

    package func allows(_ command: Command) -> Bool { self >= .newest || self >= FeatureLevel(neededFor: command) }
}
