import Operator

/// Prints one line at once, even if standard output is a pipe.
func printNow(_ line: String) { StandardOutput.write(line: line) }
