# shellcheck shell=bash disable=SC2154  # lib.sh and the blocks share their variables with a scenario
# Every subcommand and flag in any block still exists. For the blocks in others.txt, this is the only check here.
set +x
knows() { [[ ! $(baton "$@" --help 2>&1) =~ 'unexpected argument'|'unrecognized subcommand' ]]; }
if knows init --no-such-flag=1 || knows keys no-such-command; then exit 1; fi

# Prints each command with each of its flags.
uses() {
    sed -e ':join' -e '/\\$/ { N; s/\\\n//; b join }' -e 's/ # .*//; s/(npm [^)]*)//' "$BLOCKS"/* |
        grep -oP '(^ *|[(;&|] *|-- |exec node1 |root@\S+ |do |until |-u baton )baton \K[a-z][^;&|)>]*' |
        awk '{
            command = $1 ($1 ~ /^(backup|chain|cluster|config|keys|queue|signer|store|tls)$/ && $2 !~ /^-/ ? " " $2 : "")
            if ($1 == "da" && $2 == "account") command = "da account" ($3 ~ /^[a-z]/ ? " " $3 : "")
            if ($1 == "chain" && $2 == "senders") command = "chain senders " $3
            print command
            for (i = 2; i <= NF; i++) if (match($i, /^--[a-z][a-z0-9._-]*/)) print command, substr($i, 1, RLENGTH) "=1"
                else if ($i == "--") break
        }' | tr -d "'\"" | sort -u
}
uses >commands
(($(wc -l <commands) > 100))
while read -r -a words; do
    knows "${words[@]}" || { echo "refused: baton ${words[*]}" >&2 && exit 1; }
done <commands
