#!/usr/bin/env bash
# Makes the files of a release from a program that was built from this clone: deploy/release/build.sh BINARY DIRECTORY.
# They are a Debian package, a tar archive, a bill of materials and their checksums. Prints their paths.
set -euo pipefail
[ $# = 2 ] || { echo "usage: deploy/release/build.sh BINARY DIRECTORY" >&2; exit 2; }
umask 022
deploy=$(realpath "$(dirname "$0")/..")
# With the commit's time, the same program gives the same files.
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$deploy" log -1 --format=%ct 2>/dev/null || date +%s)}

package=$("$deploy/debian/build.sh" "$1" "$2")
target=${package%/*}
name=quartet-$(dpkg-deb --field "$package" Version)-linux-$(dpkg-deb --field "$package" Architecture)

# The archive has the package's files, laid out for /usr/local.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
dpkg-deb --extract "$package" .
mv usr "$name"
mv lib/systemd "$name/lib"
sed -i 's#=/usr/bin/quartet #=/usr/local/bin/quartet #' "$name"/lib/systemd/system/*.service
mv "$name"/share/zsh/{vendor-completions,site-functions}
mv "$name"/share/doc/quartet/{copyright,LICENSE}
sed 's#/usr/share/#/usr/local/share/#' "$name/share/quartet/quartet.toml" >"$name/share/doc/quartet/one-node.toml"
rm -r "$name/share/quartet"
tar --create --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" "$name" | gzip --no-name >"$target/$name.tar.gz"
cp "$name/share/doc/quartet/sbom.cdx.json" "$target/$name.cdx.json"

cd "$target"
files=("${package##*/}" "$name.tar.gz" "$name.cdx.json")
sha256sum "${files[@]}" >SHA256SUMS
realpath "${files[@]}" SHA256SUMS
