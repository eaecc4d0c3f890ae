extension LoadSettings {
    /// Runs the settings that `filling` has returned. After each interval it says how far the fill is, and asks `shouldStop`.
    @discardableResult
    package func runFill(say: @escaping (String) -> Void, shouldStop: @escaping (LoadResult.Point) -> Bool = { _ in false })
        throws(BenchFailure) -> LoadOutcome
    {
        let control = LoadControl()
        let verb: String = mix == .get ? "read" : "written"
        return try LoadLoop(self, control: control) { point in
            say("\(Text.number(control.completedCount)) of \(Text.number(keys.count)) keys are \(verb), \(Text.number(point.perSecond))/s")
            if shouldStop(point) { control.stop() }
        }.run()
    }
}
