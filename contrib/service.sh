#!/bin/sh
# Installs HAProxy, Prometheus or Alertmanager with the plan's files in this directory, and reloads it if they have
# changed. `host.sh HOST serve NAME` runs it as root.
#
#   sh service.sh haproxy|prometheus|alertmanager [--check] [--overwrite]
set -eu
umask 077
cd "$(dirname "$0")"
name=$1 check='' overwrite=''
shift
for flag; do
    case $flag in --check) check=yes ;; --overwrite) overwrite=yes ;; *) exit 64 ;; esac
done
die() {
    echo "$1" >&2
    exit 78
}

case $name in
    haproxy)
        package=haproxy directory=/etc/haproxy files=haproxy.cfg
        printf 'global\n  user haproxy\n  group haproxy\n' >>haproxy.cfg
        if [ -e stored-plan.certificate.pem ]; then mv stored-plan.certificate.pem baton.pem && files="baton.pem $files"; fi
        ;;
    prometheus) package=prometheus directory=/etc/prometheus files='alerts.yml prometheus.yml' ;;
    alertmanager) package=prometheus-alertmanager directory=/etc/prometheus files=alertmanager.yml ;;
    *) exit 64 ;;
esac
# The hashes of the files that this script has written. The second file exists until the service has read them.
known=/var/lib/baton.$name due=/var/lib/baton.$name.due

is_secret() { [ "$1" = baton.pem ] || [ "$1" = alertmanager.yml ]; }
# `host.sh unbalance` turns a stolen host's lines into comments.
digest() { sed 's/^# stolen://' "$1" | sha256sum; }
is_packaged() { dpkg-query -W -f '${Conffiles}\n' "$package" 2>/dev/null | grep -qF " $1 $(md5sum <"$1" | cut -c 1-32)"; }
is_edited() { [ -e "$directory/$1" ] && ! grep -qsxF "$(digest "$directory/$1")" "$known" && ! is_packaged "$directory/$1"; }
show() { is_secret "$1" || [ ! -e "$directory/$1" ] || diff -U 0 "$directory/$1" "$1" | sed -n '3,42{/^@@/!s/^/    /p;}'; }
has_tls() { grep -qsE '^[[:space:]]*bind .* ssl' "$1"; }
provide() { # program, package
    ! command -v "$1" >/dev/null || return 0
    command -v apt-get >/dev/null || die "$1 is missing, and this machine has no apt-get: install it, with the unit $package"
    { apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "$2"; } </dev/null >&2 ||
        die "cannot install the package $2"
}

changed=''
for file in $files; do
    ! cmp -s "$file" "$directory/$file" || continue
    changed="$changed $file"
    is_edited "$file" || continue
    if has_tls "$directory/$file" && ! has_tls "$file"; then
        remedy='set balancer.certificate, and add --overwrite'
    elif [ -z "$overwrite" ]; then
        remedy='move your edits into the plan, and add --overwrite'
    else
        continue
    fi
    echo "kept $directory/$file, where the plan would change:" && show "$file"
    echo "warning: $directory/$file is not from the plan's scripts, so $name keeps its former files: $remedy" >&2
    exit 0
done
if [ -n "$check" ]; then
    for file in $changed; do echo "~ $directory/$file" && show "$file"; done
    exit 0
fi

provide "$package" "$package"
case $name in
    haproxy) sed "s|$directory/baton.pem|$PWD/baton.pem|" haproxy.cfg >trial.cfg && set -- haproxy -c -f trial.cfg ;;
    prometheus) provide promtool promtool && set -- promtool check config prometheus.yml ;;
    alertmanager) set -- amtool check-config alertmanager.yml ;;
esac
"$@" >&2 || die "$name refuses the plan's files: nothing was changed"

for file in $changed; do
    if is_edited "$file"; then cp -p "$directory/$file" "$directory/$file.former" && echo "kept your file as $directory/$file.former"; fi
    touch "$due"
    digest "$file" >>"$known"
    case $file in
        baton.pem) install -m 600 "$file" "$directory/$file.new" ;;
        alertmanager.yml) install -m 640 -g prometheus "$file" "$directory/$file.new" ;;
        *) install -m 644 "$file" "$directory/$file.new" ;;
    esac
    sync "$directory/$file.new"
    mv "$directory/$file.new" "$directory/$file"
done
systemctl enable "$package" >&2
is_active() { [ "$(systemctl is-active "$package")" = active ]; }
outcome=unchanged
if ! is_active; then
    systemctl restart "$package"
    outcome=started
elif [ -e "$due" ]; then
    # Unlike a restart, this keeps HAProxy's port and connections open.
    systemctl reload "$package"
    outcome=reloaded
fi
if [ $outcome != unchanged ]; then
    # Prometheus and Alertmanager do not tell systemd when they are ready.
    sleep 2
    is_active || die "$name has stopped: see \`journalctl -u $package\` there"
fi
echo $outcome
for file in $files; do digest "$file"; done >"$known"
rm -f "$due"
