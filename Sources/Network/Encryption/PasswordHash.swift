import Crypto

/// Returns a password's SHA-256 in hexadecimal, the form that the ACL rule `#HASH` uses.
package func passwordHash(_ password: UnsafeRawBufferPointer) -> String {
    SHA256.hash(data: password).map { String($0 >> 4, radix: 16) + String($0 & 15, radix: 16) }.joined()
}
