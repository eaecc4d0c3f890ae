/// A file of the node's status page. The files are in `files/`, and are embedded in the binary.
package struct PageFile: Hashable, Sendable {
    package let contentType: String
    package let bytes: [UInt8]

    /// The file for a request's path, or nil if there is none.
    package static func named(_ path: String) -> PageFile? {
        switch path {
        case "/": PageFile(contentType: "text/html; charset=utf-8", bytes: PackageResources.index_html)
        case "/page.css": PageFile(contentType: "text/css; charset=utf-8", bytes: PackageResources.page_css)
        case "/page.js": PageFile(contentType: "text/javascript; charset=utf-8", bytes: PackageResources.page_js)
        case "/icon.svg": PageFile(contentType: "image/svg+xml", bytes: PackageResources.icon_svg)
        default: nil
        }
    }
}
