# shellcheck shell=sh
# Reads files such as /etc/baton.env by the rules of `EnvironmentFile=` in systemd.exec(5). A shell would expand and split
# the values.

# Prints an `export` command for each assignment in a file, and warns of each line that systemd ignores.
exports_of() {
    # Before version 254, a backslash continues a comment too.
    version=254
    if grep -q '^[[:blank:]]*[#;].*[\]$' "$1"; then version=$(systemctl --version 2>/dev/null | awk '{ print $2; exit }'); fi
    if [ -z "${is_environment_checked:-}" ] && command -v iconv >/dev/null &&
        ! LC_ALL=C sed '/^[[:blank:]]*[#;]/d' "$1" | iconv -f UTF-8 -t UTF-8 >/dev/null 2>&1; then
        echo "warning: systemd ignores all of $1: save the file as UTF-8" >&2
    fi
    LC_ALL=C awk -v version="${version:-254}" -v is_checked="${is_environment_checked:-}" '
        # The line itself may be part of a secret, so a warning has only its number.
        function warn(cause) {
            if (is_checked) return
            print "warning: systemd ignores " place() ": " cause >"/dev/stderr"
        }
        function place() { return "line " (NR + 1 - gsub(/\n/, "", statement)) " of " FILENAME }
        function take(pattern) {
            if (!match(rest, pattern)) return 0
            taken = substr(rest, 1, RLENGTH); rest = substr(rest, RLENGTH + 1)
            return 1
        }
        function double_quoted(    text) {
            while (rest != "" && !take("^\"")) {
                if (take("^\\\\[\"\\\\`$]")) text = text substr(taken, 2)
                else if (!take("^\\\\\n") && take("^.[^\"\\\\]*")) text = text taken
            }
            return text
        }
        function unquoted(    text) {
            while (rest != "" && !take("^[ \t]*[\r\n]")) {
                if (take("^\\\\[^\r\n]")) text = text substr(taken, 2)
                else if (!take("^\\\\[\r\n]") && take("^.[^ \t\r\n\\\\]*")) text = text taken
            }
            if (text ~ /(^|[ \t])#[ \t]/ && !is_checked)
                print "warning: systemd adds the comment in " place() " to the value: move it to a line of its own" >"/dev/stderr"
            return text
        }
        function value(    text) {
            for (;;) {
                take("^[ \t]+")
                if (take("^\"")) text = text double_quoted()
                else if (take("^\047[^\047]*")) { text = text substr(taken, 2); take("^\047") }
                else return text unquoted()
            }
        }
        { rest = rest $0 "\n" }
        END {
            comment = version + 0 < 254 ? "^[#;]([^\r\n\\\\]|\\\\.)*" : "^[#;][^\r\n]*"
            while (rest != "") {
                if (take("^[ \t\r\n]+") || take(comment)) continue
                statement = rest
                take("^.[^=\r\n]*"); name = taken; sub(/[ \t]+$/, "", name)
                has_value = take("^=")
                found = has_value ? value() : ""; gsub("\047", "\047\"\047\"\047", found)
                if (has_value && name ~ /^[A-Za-z_][A-Za-z0-9_]*$/) print "export " name "=\047" found "\047"
                else if (name ~ "^(\357\273\277|\377\376|\376\377)") warn("remove the byte-order mark, and save the file as UTF-8")
                else if (has_value && name ~ /^export[ \t]+[A-Za-z_][A-Za-z0-9_]*$/) warn("remove the first word of `" name "=`")
                else warn("write NAME=VALUE, with only letters, digits and _ in the name")
            }
        }' "$1"
}

# Prints the warnings for $environment_files now, and not again for each program.
check_environment() {
    for file in ${environment_files-/etc/baton.env}; do [ ! -e "$file" ] || exports_of "$file" >/dev/null || return; done
    is_environment_checked=yes
}

# Runs a program with the variables of $environment_files. They do not reach the calling script.
with_environment() (
    exports=$(for file in ${environment_files-/etc/baton.env}; do [ ! -e "$file" ] || exports_of "$file" || exit; done) || exit
    program=$(command -v "$1") || { echo "$1 is not installed" >&2; exit 127; }
    shift
    set -- "$program" "$@"
    eval "$exports"
    exec "$@"
)
