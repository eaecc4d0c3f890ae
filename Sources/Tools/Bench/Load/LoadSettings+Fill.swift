extension LoadSettings {
    /// Runs a load that visits each key once (see `preloadSettings`). After each interval it reports the progress, and calls `shouldStop`.
    @discardableResult
    package func runPreload(
        control: LoadControl = LoadControl(), say: @escaping (String) -> Void,
        shouldStop: @escaping (LoadResult.Point) -> Bool = { _ in false }
    )
        throws(BenchFailure) -> LoadOutcome
    {
        let verb = mix == .get ? "read" : "written"
        return try LoadLoop(self, control: control) { point in
            let (count, rate) = (min(control.completedCount * keysPerWrite, keys.count), point.perSecond * Double(keysPerWrite))
            say("\(Text.number(count)) of \(Text.number(keys.count)) keys are \(verb), \(Text.number(rate))/s")
            if shouldStop(point) { control.stop() }
        }.run()
    }
}
