package struct HTTPAnswer: Hashable, Sendable {
    package let status: Int
    package let contentType: String
    package let body: [UInt8]
    /// Header fields to send in addition to the standard ones.
    package let fields: [Field]

    package struct Field: Hashable, Sendable {
        package let name: String
        package let value: String

        package init(_ name: String, _ value: String) {
            self.name = name
            self.value = value
        }
    }

    package init(status: Int = 200, contentType: String, body: [UInt8], fields: [Field] = []) {
        self.status = status
        self.contentType = contentType
        self.body = body
        self.fields = fields
    }

    /// A plain-text response of one line.
    package static func line(_ text: String, status: Int = 200, fields: [Field] = []) -> HTTPAnswer {
        HTTPAnswer(status: status, contentType: "text/plain; charset=utf-8", body: Array((text + "\n").utf8), fields: fields)
    }
}
