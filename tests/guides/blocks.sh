# shellcheck shell=bash disable=SC2154  # scripts/lib.sh sets $root
# Splits a release's guides into blocks, and finds the blocks that nothing runs.

# Writes each block on stdin to a file like backup.02.
unpack() { # directory
    mkdir "$1"
    DIRECTORY=$1 awk '
        /^==> / {
            close(file)
            gsub(/.*\/|\.md$/, "", $2)
            file = sprintf("%s/%s.%02d", ENVIRON["DIRECTORY"], $2, ++count[$2])
            next
        }
        { print >file }'
}

digests() { sha256sum "$@" | cut -d ' ' -f 1; }

# Prints the first word of a block's line in others.txt.
treatment() { # file
    local kind page text
    while read -r kind page text; do
        if [[ $kind != '#' && ${1##*/} == "$page".* ]] && grep -qF -- "$text" "$1"; then
            echo "$kind"
            return
        fi
    done <"$root/tests/guides/others.txt"
}

check_coverage() { # directory of blocks, files with the digests of those that ran...
    local file status=0
    "$root/scripts/guide-blocks.sh" | unpack "$1.today"
    for file in "$1"/*; do
        if grep -qxF "$(digests "$file")" "${@:2}"; then continue; fi
        case $(treatment "$file") in
            flags) say "only the flags are checked: ${file##*/}" ;;
            today) grep -qxF "$(digests "$file")" <(digests "$1.today"/*) ||
                { say "${file##*/} has left the manual: give it a scenario" && status=1; } ;;
            *) say "no scenario runs ${file##*/}: $(head -n 1 "$file")" && status=1 ;;
        esac
    done
    return "$status"
}
