#!/usr/bin/env bash
# Makes a Debian package of a built binary: deploy/debian/build.sh BINARY DIRECTORY. Prints the package's path.
# `make build` says where the binary is. The target's libc must be at least as new as this machine's.
set -euo pipefail
binary=$(realpath "${1:?usage: deploy/debian/build.sh BINARY DIRECTORY}")
[[ -f $binary && -x $binary ]] || { echo "quartet: $1 is no program: \`make build\` makes it and says where it is" >&2; exit 1; }
for tool in cargo dpkg-deb python3 readelf strip; do
  command -v $tool >/dev/null || { echo "quartet: making a package needs $tool: install it, then run this again" >&2; exit 1; }
done
umask 022
mkdir -p "${2:?usage: deploy/debian/build.sh BINARY DIRECTORY}"
target=$(realpath "$2")
cd "$(dirname "$0")"

architecture=$(dpkg --print-architecture) program=("$binary") strip=(strip) libc=libc6 foreign=()
# 183 is arm64 in the header of a program.
if [[ $architecture != arm64 ]] && (($(od -An -j18 -N2 -tu2 "$binary") == 183)); then
  architecture=arm64 program=(../../scripts/arm64.sh run "$binary") strip=(../../scripts/arm64.sh strip) libc=libc6-arm64-cross
  foreign=(--arm64)
fi
version=$("${program[@]}" --version | cut -d' ' -f2)
[[ $("${program[@]}" --version) != *"quick build"* ]] ||
  echo "quartet: warning: $1 is the quick build, which needs libraries of this machine. \`make release\` makes a package for others" >&2
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
chmod 0755 "$root"

install -D -m 0755 "$binary" "$root/usr/bin/quartet"
"${strip[@]}" --strip-unneeded "$root/usr/bin/quartet"
# No conffile: dpkg would replace an unchanged one in an upgrade, and so change who may connect. postinst copies it once.
install -D -m 0644 quartet.toml "$root/usr/share/quartet/quartet.toml"
install -d "$root/etc/quartet"
install -D -m 0644 sysusers.conf "$root/usr/lib/sysusers.d/quartet.conf"
install -D -m 0644 -t "$root/lib/systemd/system" ../systemd/*
../release/manual.py "$root/usr/share/doc/quartet"
install -D -m 0644 ../../LICENSE "$root/usr/share/doc/quartet/copyright"
../release/components.py "$root/usr/bin/quartet" "$root/usr/share/doc/quartet" "${foreign[@]}"

"${program[@]}" man "$root/usr/share/man/man1" >/dev/null
gzip --best --no-name "$root"/usr/share/man/man1/*
install -d "$root"/usr/share/{bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}
"${program[@]}" completions bash >"$root/usr/share/bash-completion/completions/quartet"
"${program[@]}" completions zsh >"$root/usr/share/zsh/vendor-completions/_quartet"
"${program[@]}" completions fish >"$root/usr/share/fish/vendor_completions.d/quartet.fish"

# The program contains libstdc++, unless its compiler had no archive of it.
libraries=libgcc-s1
[[ $(readelf --dynamic "$binary") != *libstdc++.so* ]] || libraries+=", libstdc++6"

install -d "$root/DEBIAN"
install -m 0755 postinst prerm postrm "$root/DEBIAN"
cat >"$root/DEBIAN/control" <<CONTROL
Package: quartet
Version: $version
Architecture: $architecture
Maintainer: The Quartet authors <quartet@example.invalid>
Section: net
Priority: optional
Installed-Size: $(du -sk --apparent-size --exclude=DEBIAN "$root" | cut -f1)
Depends: libc6 (>= $(dpkg-query -W -f '${Version}' $libc | cut -d- -f1)), $libraries, passwd
Recommends: ca-certificates
Description: clustered MQTT broker that delivers exactly once
 A QoS 2 handshake survives the node it began on: a client finishes it at any
 other. MQTT 5.0, 3.1.1 and 3.1, over TCP and WebSocket.
CONTROL
(cd "$root" && find usr lib etc -type f -print0 | sort -z | xargs -0 md5sum) >"$root/DEBIAN/md5sums"

package=$target/quartet_${version}_$architecture.deb
dpkg-deb --root-owner-group --build -Zxz -z1 "$root" "$package" >/dev/null
echo "$package"
