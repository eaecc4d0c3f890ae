import DecreeClient
import Testing

@Suite struct TimeTextTests {
    @Test(arguments: [
        "2023-11-14T22:13:20.009Z", "2023-11-14 22:13:20.009", " 2023-11-14t23:13:20,0099+01:00", "2023-11-14 16:43:20.009 -0530",
        "@1700000000.009", "2023-11-14 22:13:20.009 UTC",
    ])
    func commonTimeFormatsParseToSameInstant(text: String) {
        #expect(TimeText.parse(text).map(TimeText.of) == "2023-11-14T22:13:20.009Z")
    }

    @Test(arguments: [
        "Sat Nov  4 12:13:20 UTC 2023\n", "Sat Nov  4 12:13:20 PM UTC 2023", "Sat 04 Nov 2023 01:13:20 PM +01",
        "Sat  4 Nov 12:13:20 GMT 2023",
        "Sat, 04 Nov 2023 17:43:20 +0530", "Sat Nov  4 12:13:20 AM -12 2023", "2023-11-04T08:13:20-04:00", "2023-11-04 08:13:20 -0400",
        "1699100000",
    ])
    func outputOfDateCommandIsParsed(text: String) { #expect(TimeText.parse(text).map(TimeText.of) == "2023-11-04T12:13:20.000Z") }

    @Test func errorNamesUnknownTimeZone() {
        #expect(
            TimeText.parse("Sat Nov 4 12:13:20 XYZ 2023") == nil
                && TimeText.parseErrorMessage("Sat Nov 4 12:13:20 XYZ 2023").contains("XYZ"))
    }

    @Test func relativeTimesNeedUnitAndAgo() {
        #expect(["10m ago", "1h30m ago", "2 Days 1 sec ago"].map(TimeText.age) == [600_000, 5_400_000, 172_801_000])
        #expect(["5ms ago", "1.5h ago"].map(TimeText.age) == [5, 5_400_000])
        #expect(
            ["10m", "10 ago", "1 month ago", "-1m ago", "99999999999999999999d ago"].compactMap(TimeText.age).isEmpty
        )
    }

    @Test(arguments: ["", "yesterday", "2023-11-14", "22:13", "2023-02-30 10:00", "2023-11-14 25:00", "1969-12-31 00:00", "4711"])
    func invalidTimesAreRefused(text: String) { #expect(TimeText.parse(text) == nil) }
}
