#!/usr/bin/env bash
# Installs the client libraries and programs that the tests run, outside the clone, and prints where one sort is:
#   tests/clients/setup.sh python    paho, aiomqtt, gmqtt, pytest; prints the interpreter that finds them
#   tests/clients/setup.sh node      MQTT.js; prints the directory for NODE_PATH
#   tests/clients/setup.sh node-red  Node-RED; prints the directory of its modules
#   tests/clients/setup.sh browser   Playwright without its browsers, axe and MQTT.js; prints the directory for NODE_PATH
#   tests/clients/setup.sh oidc      oidc-provider, a certified OpenID Connect server; prints the directory for NODE_PATH
#   tests/clients/setup.sh tahu      Eclipse Tahu's host and edge node for Sparkplug; prints the directory of the jars and of node_modules
# These also build the programs of docs/examples and of answers/, and print their directory:
#   tests/clients/setup.sh go        paho.mqtt.golang, paho.golang; needs Go 1.19 or newer, and fetches a later one if they ask for it
#   tests/clients/setup.sh java      Paho's two clients and HiveMQ's; needs a JDK and Maven
#   tests/clients/setup.sh c         Paho's; needs libpaho-mqtt-dev
# And this builds the habits in Go, with the libraries of `go`, and prints their directory:
#   tests/clients/setup.sh habits
#
# They are kept in ~/.cache/quartet/clients (QUARTET_CLIENTS moves it) in a directory named by what is pinned
# or built, so that they are installed once, and again only when something of it changes.
set -euo pipefail
cd "$(dirname "$0")"

sort=${1:?usage: tests/clients/setup.sh python|node|node-red|browser|oidc|tahu|go|java|c|habits}
cache=${QUARTET_CLIENTS:-$HOME/.cache/quartet/clients}
examples=$PWD/../../docs/examples
go_release=1.27.5

# Prints the root of a Go that is new enough. Go publishes its releases as modules. Debian 12's Go 1.19 does not switch to one by itself,
# but it can fetch one and verify its checksum.
go_root() (
  wanted=$(sed -n 's/^go /go/p' go.mod)
  cd /      # an old Go cannot read our go.mod
  if printf '%s\n' "$wanted" "$(go env GOVERSION)" | sort --version-sort --check=quiet; then
    go env GOROOT
  else
    module=golang.org/toolchain@v0.0.1-go$go_release.$(go env GOOS)-$(go env GOARCH)
    go mod download "$module" >&2 && chmod -R +x "$GOMODCACHE/$module"/{bin,pkg/tool} && echo "$GOMODCACHE/$module"
  fi
)

case $sort in
  go) files=(paho3.go paho5.go) ;;
  java) files=(pom.xml Hive.java Paho3.java Paho5.java) ;;
  c) files=(lines.c) ;;
  *) files=() ;;
esac
case $sort in
  python) cd packages; pins=$(cat requirements.txt; python3 --version) ;;
  node) cd packages; pins=$(cat package.json package-lock.json) ;;
  # Node-RED pins what it needs itself; the date pins what that needs, without a lock file of thousands of lines.
  node-red) pins="node-red@5.0.12 --before=2027-01-07" ;;
  browser) pins="playwright-core@1.66.1 axe-core@4.14.2 mqtt@5.18.1 --before=2027-01-07" ;;
  oidc) pins="oidc-provider@9.17.0 --before=2027-01-07" ;;
  tahu) cd ../links/sparkplug; edge=(sparkplug-client@3.2.4 --before=2027-01-07); pins="${edge[*]} $(cat pom.xml Host.java)" ;;
  go | java | c) cd "answers/$sort"; pins=$(find . -type f | sort | xargs cat; for file in "${files[@]}"; do cat "$examples/$file"; done) ;;
  habits) pins=$(cat habits/go/*.go answers/go/go.{mod,sum}) ;;
  *) echo "quartet: $sort is no sort of client: python, node, node-red, browser, oidc, tahu, go, java, c or habits" >&2; exit 1 ;;
esac
quietly=(--silent --omit=dev --omit=optional --ignore-scripts --no-audit --no-fund)
directory=$cache/$sort-$(cksum <<<"$pins" | cut -d' ' -f1)

if [ ! -e "$directory/installed" ]; then
  # Two tests may come here at once: the one that finds the lock taken waits for the other.
  mkdir -p "$directory"
  exec 9>"$directory.lock"
  flock 9
  if [ ! -e "$directory/installed" ]; then
    for file in "${files[@]}"; do cp "$examples/$file" "$directory"; done
    case $sort in
      python)
        python3 -m venv "$directory" >&2
        "$directory/bin/pip" install --quiet --disable-pip-version-check --requirement requirements.txt >&2
        ;;
      node)
        cp package.json package-lock.json "$directory"
        npm ci --prefix "$directory" "${quietly[@]}" >&2
        ;;
      node-red | browser | oidc)
        # shellcheck disable=SC2086 # several words
        npm install --prefix "$directory" $pins --no-package-lock "${quietly[@]}" >&2
        ;;
      tahu)
        npm install --prefix "$directory" "${edge[@]}" --no-package-lock "${quietly[@]}" >&2
        cp pom.xml "$directory"
        mvn --quiet --batch-mode --file "$directory/pom.xml" dependency:copy-dependencies -DoutputDirectory="$directory" >&2
        javac -cp "$directory/*" -d "$directory" Host.java >&2
        ;;
      go)
        # tests/guides builds with the same Go and the same caches, without a network.
        export GOMODCACHE=$cache/go-modules GOCACHE=$cache/go-build GOFLAGS="-modcacherw -buildvcs=false"
        GOROOT=$(go_root)
        ln -sfn "$GOROOT" "$directory/root"
        "$GOROOT/bin/go" mod download >&2
        "$GOROOT/bin/go" build -o "$directory/" ./... >&2
        # A new module, as the guide makes one, takes the oldest versions that its libraries allow.
        mkdir -p "$directory/guide"
        rm -f "$directory/guide/go.mod"
        "$GOROOT/bin/go" -C "$directory/guide" mod init lines >&2
        read -ra modules < <(sed -n 's/^go get //p' "$examples/README.md")
        "$GOROOT/bin/go" -C "$directory/guide" get "${modules[@]}" >&2
        for file in "${files[@]}"; do "$GOROOT/bin/go" build -o "$directory/" "$directory/$file" >&2; done
        ;;
      habits)
        cp habits/go/*.go answers/go/go.{mod,sum} "$directory"
        go=$(./setup.sh go)/root/bin/go
        GOMODCACHE=$cache/go-modules GOCACHE=$cache/go-build "$go" -C "$directory" build -buildvcs=false -o habits . >&2
        ;;
      java)
        mvn --quiet --batch-mode --file "$directory/pom.xml" dependency:copy-dependencies -DoutputDirectory="$directory" >&2
        javac -cp "$directory/*" -d "$directory" ./*.java "$directory"/*.java >&2
        ;;
      c) for file in paho.c "$directory/lines.c"; do cc -o "$directory/$(basename "$file" .c)" "$file" -lpaho-mqtt3a >&2; done ;;
    esac
    touch "$directory/installed"
  fi
fi
case $sort in
  python) echo "$directory/bin/python3" ;;
  node | node-red | browser | oidc) echo "$directory/node_modules" ;;
  *) echo "$directory" ;;
esac
