# Gives each test its tier and its lane, for scripts/run-tests.sh.
#
#     awk -f scripts/tiers.awk TIERS HAZARDS QUIET TESTS
#
# TIERS is tests/tiers.txt, HAZARDS has the names of the tests that hazards.md names, and QUIET is tests/quiet.txt. Each
# line of TESTS is `PROGRAM::TEST BINARY`, and is printed with `TIER LANE` in front. A malformed or unused line of TIERS
# or QUIET is an error, because a renamed test would silently change its tier or its lane.

function fail(message) {
    print message >"/dev/stderr"
    status = 1
}

function tier_of(test, name,    prefix, longest) {
    longest = ""
    for (prefix in tiers) {
        if (test != prefix && (prefix !~ /(::|_)$/ || index(test, prefix) != 1)) continue
        is_used[prefix] = 1
        if (length(prefix) > length(longest)) longest = prefix
    }
    return longest == "" || name in hazards ? "test" : tiers[longest]
}

function lane_of(test,    part) {
    if (test ~ /^simulated::/) return "virtual"
    if (test !~ /^processes::/) return "units"
    for (part in quiet) {
        if (!index(test, part)) continue
        is_used[part] = 1
        return "quiet"
    }
    return "busy"
}

/^(#|$)/ { next }

FILENAME == ARGV[1] {
    if ($1 !~ /^(test|ci|all)$/) fail(FILENAME ":" FNR ": the tiers are test, ci and all")
    if ($1 == "all" && $3 !~ /^[0-9]+$/) fail(FILENAME ":" FNR ": a test leaves .ci/run only with its cost in seconds")
    tiers[$2] = $1
    listed[$2] = FILENAME
    next
}
FILENAME == ARGV[2] { hazards[$1] = 1; next }
FILENAME == ARGV[3] { quiet[$1] = 1; listed[$1] = FILENAME; next }

{
    name = $1
    sub(/.*::/, "", name)
    print tier_of($1, name), lane_of($1), $0
}

END {
    for (entry in listed) if (!(entry in is_used)) fail(listed[entry] " names " entry ", which matches no test")
    exit status
}
