# The checks of check-links.sh. Each input line has the type of a file, as find prints it, and its path.

function fail(place, problem) {
    print place ": " problem
    failed = 1
}

function directory(path) {
    sub(/[^\/]*$/, "", path)
    return path
}

# Resolves `.` and `..` in a path.
function normalise(path,    parts, kept, count, depth, i) {
    count = split(path, parts, "/")
    for (i = 1; i <= count; i++) {
        if (parts[i] == ".." && depth > 0 && kept[depth] != "..") depth--
        else if (parts[i] != "." && parts[i] != "") kept[++depth] = parts[i]
    }
    path = kept[1]
    for (i = 2; i <= depth; i++) path = path "/" kept[i]
    return path
}

# Records a heading's anchor as GitHub and mdBook derive it. A repeated heading gets a number.
function add_anchor(file, heading,    anchor, earlier) {
    sub(/^#+ +/, "", heading)
    gsub(/\]\([^)]*\)|[^A-Za-z0-9_ -]/, "", heading)
    gsub(/ /, "-", heading)
    anchor = file "#" tolower(heading)
    earlier = headings[anchor]++
    section = earlier ? anchor "-" earlier : anchor
    exists[section] = 1
}

function add_link(place, target) {
    places[++links] = place
    targets[links] = target
}

# Records the alerts that the current section names. A section ends at the next heading of any level.
function scan_alert_names(text) {
    while (match(text, /`Baton[A-Z][A-Za-z]*`/)) {
        names_alert[section, substr(text, RSTART + 1, RLENGTH - 2)] = 1
        text = substr(text, RSTART + RLENGTH)
    }
}

function scan_markdown(file, place, text,    is_row, target) {
    if (text ~ /^#+ /) add_anchor(file, text)
    scan_alert_names(text)
    is_row = text ~ /^\| \[/
    gsub(/`[^`]*`/, "", text)
    while (match(text, /\]\([^) ]+/)) {
        target = substr(text, RSTART + 2, RLENGTH - 2)
        text = substr(text, RSTART + RLENGTH)
        if (target ~ /^[a-z]+:/) continue
        target = target ~ /^#/ ? file target : normalise(directory(file) target)
        add_link(place, target)
        if (is_row) listed[file, target] = 1
        is_row = 0
    }
}

function scan_paths(place, text) {
    gsub(/https?:\/\/[^ ]*/, "", text)
    while (match(text, /docs\/[A-Za-z0-9_.\/-]+\.(md|yml|json)(#[A-Za-z0-9_-]+)?/)) {
        add_link(place, substr(text, RSTART, RLENGTH))
        text = substr(text, RSTART + RLENGTH)
    }
}

function scan(file,    text, number, in_code, alert, fields) {
    section = ""
    while ((getline text <file) > 0) {
        number++
        if (index(text, "docs/")) scan_paths(file ":" number, text)
        if (file ~ /\.md$/) {
            if (text ~ /^ *```/) in_code = !in_code
            else if (!in_code) scan_markdown(file, file ":" number, text)
        } else if (file == "docs/alerts.yml") {
            if (text ~ /^ *- alert:/) {
                alert = text
                sub(/^ *- alert: */, "", alert)
                alerts[alert] = file ":" number
            }
            if (text ~ /^ *runbook: "docs\/.*\.md#/ && split(text, fields, "\"")) runbooks[alert] = fields[2]
        }
    }
    close(file)
}

{
    entry = substr($0, 3)
    exists[entry] = 1
    if ($1 == "f" && entry !~ /\.log$/) scan(entry)
    if (entry ~ /^docs\/.*\/.*\.md$/ && entry !~ /README\.md$/) indexes[entry] = directory(entry) "README.md"
}

END {
    for (link = 1; link <= links; link++) if (!(targets[link] in exists)) fail(places[link], targets[link] " does not exist")
    for (entry in indexes) if (!((indexes[entry], entry) in listed)) fail(entry, "add a row for this page to " indexes[entry])
    for (entry in alerts) {
        if (!(entry in runbooks)) fail(alerts[entry], entry " needs a runbook that names a section of the manual")
        else if (!((runbooks[entry], entry) in names_alert)) fail(alerts[entry], runbooks[entry] " must name `" entry "` and its remedy")
    }
    if (!failed) print "check-links: all " links " links are valid"
    exit failed
}
