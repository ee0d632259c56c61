# shellcheck shell=bash disable=SC2154  # lib.sh and the blocks share their variables with a scenario
# One node under systemd.
make_host node1
scp -q "$(command -v baton)" root@node1:/usr/local/bin/
scp -qr "$SOURCE/contrib" root@node1:
ssh root@node1 baton da --listen 127.0.0.1:26658 >da.log 2>&1 &
until_true ssh root@node1 curl -s -o /dev/null http://127.0.0.1:26658

# The hosts have neither sudo's configuration nor a journal.
sudo() { if [ "$1" = -u ]; then setpriv --reuid "$2" --regid "$2" --clear-groups "${@:3}"; else "$@"; fi; }
journalctl() { baton cluster wait --caught-up --home /var/lib/baton; }
on_host() {
    { declare -f sudo journalctl && text_of "$@"; } >"$STAGE/on-host"
    ssh root@node1 bash -exo pipefail <"$STAGE/on-host"
}
on_host single-node useradd
on_host single-node 'baton init'
on_host doctor 'baton doctor'
on_host single-node 'systemctl enable'
prints '"executed"' on_host single-node curl
