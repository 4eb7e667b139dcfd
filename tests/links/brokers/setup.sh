#!/usr/bin/env bash
# setup.sh BROKER: installs a broker of table.py outside the clone, and prints its directory and its version.
# Needs npm for aedes, Go for nats, micromamba or conda for rabbitmq, and Maven for artemis and hivemq. Mosquitto is the system's.
#
# They are kept in ~/.cache/quartet/brokers (QUARTET_BROKERS moves it), each in a directory named by its version.
set -euo pipefail
cd "$(dirname "$0")"

broker=${1:-}
case $broker in
  mosquitto)
    program=$(PATH=$PATH:/usr/sbin command -v mosquitto) || { echo "quartet: install the package mosquitto" >&2; exit 1; }
    dirname "$program"
    { "$program" -h || true; } | sed -n 's/^mosquitto version //p'
    exit
    ;;
  aedes) version=2.2.1 ;;
  nats) version=2.15.4 ;;
  rabbitmq) version=4.2.5 ;;
  artemis) version=2.58.0 ;;
  hivemq) version=2026.6 ;;
  *) echo "usage: tests/links/brokers/setup.sh mosquitto|aedes|nats|rabbitmq|artemis|hivemq" >&2; exit 1 ;;
esac
directory=$(realpath -m "${QUARTET_BROKERS:-$HOME/.cache/quartet/brokers}/$broker-$version")

# jars GROUP:ARTIFACT:VERSION...
jars() {
  {
    echo "<project><modelVersion>4.0.0</modelVersion><groupId>quartet</groupId><artifactId>$broker</artifactId><version>1</version>"
    echo "<dependencies>"
    # shellcheck disable=SC2046,SC2183 # three words for each jar
    printf '<dependency><groupId>%s</groupId><artifactId>%s</artifactId><version>%s</version></dependency>\n' $(tr : ' ' <<<"$*")
    echo "</dependencies></project>"
  } >"$directory/pom.xml"
  mvn --quiet --batch-mode --file "$directory/pom.xml" dependency:copy-dependencies -DoutputDirectory="$directory"
}

# The mark is written last, so an install that was cut short is done again.
if [ ! -e "$directory/installed" ]; then
  mkdir -p "$directory"
  case $broker in
    aedes) npm install --prefix "$directory" "aedes@$version" --before=2027-01-07 --silent --ignore-scripts --no-audit --no-fund ;;
    nats) GOBIN=$directory go install "github.com/nats-io/nats-server/v2@v$version" ;;
    rabbitmq) ../../../scripts/conda.sh "$directory" "rabbitmq-server=$version" ;;
    artemis) jars org.apache.artemis:artemis-{server,mqtt-protocol}:"$version" ;;
    # It asks for the SDK 4.58.0, which the registry lacks. Only extensions use that, and none is loaded.
    hivemq) jars "com.hivemq:hivemq-community-edition-embedded:$version" com.hivemq:hivemq-extension-sdk:4.57.0 ;;
  esac >&2
  touch "$directory/installed"
fi
echo "$directory"
echo "$version"
