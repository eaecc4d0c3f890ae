# shellcheck shell=bash
# The cache of compiled dependencies, for the two compilers beside this file. scripts/swift-build sets their variables.
# An entry that is missing or damaged is compiled again.

# is_dependency SOURCE OUTPUT: whether SwiftPM has fetched the source. Sets `scratch`, the build's folder, and `checkout`.
is_dependency() {
    scratch=${1%/checkouts/*}
    checkout=${1#"$scratch"/checkouts/}
    checkout=$scratch/checkouts/${checkout%%/*}
    # No revision says what is in a package that is being edited, and others may import it.
    [[ -f $scratch/workspace-state.json && $2 == "$scratch"/* && $(<"$scratch/workspace-state.json") != *'"edited"'* ]]
}

# restore FOLDER ARGUMENT…: unpacks what these arguments have made before, in any clone with the same revisions. Sets `entry`.
restore() {
    local key="$COMPILERS_CHECKSUM ${*:2}" head revision
    for head in "$scratch"/checkouts/*/.git/HEAD; do read -r revision <"$head" && key+=" $revision"; done
    key=$(sha256sum <<<"${key//"$scratch"/}")
    entry=$DECREE_CACHE/${key%% *}.tar.gz
    [ -s "$entry" ] && { gzip -t "$entry" && tar -xzmof "$entry" -C "$1"; } 2>/dev/null
}

# store FOLDER FILE…: a cache that takes nothing fails no build.
store() {
    local part=$entry.$$.$RANDOM
    { tar -c -I 'gzip -1' -f "$part" -C "$@" && mv "$part" "$entry" || rm -f "$part" || true; } 2>/dev/null
}
