#!/usr/bin/env bash
# setup-kafka.sh [VERSION]: installs a Kafka that the tests of links run, outside the clone, and prints the directory of its jars.
# Needs Java 17 or newer and Maven. To run one node:
#   lib=$(tests/links/setup-kafka.sh)
#   java -cp "$lib/*" kafka.tools.StorageTool format --cluster-id ID --config server.properties    (once)
#   java -cp "$lib/*" kafka.Kafka server.properties
#
# It is kept in ~/.cache/quartet/kafka (QUARTET_KAFKA moves it), and installed again only when what is pinned changes.
set -euo pipefail

kafka=${1:-4.1.1}
slf4j=1.7.36
directory=$(realpath -m "${QUARTET_KAFKA:-$HOME/.cache/quartet/kafka}${1:+-$1}")
pom="<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>quartet</groupId>
  <artifactId>kafka-for-tests</artifactId>
  <version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>$kafka</version></dependency>
    <dependency>
      <groupId>org.apache.kafka</groupId><artifactId>kafka-tools</artifactId><version>$kafka</version>
      <!-- A second logger, which says next to nothing without a file of settings. -->
      <exclusions>
        <exclusion><groupId>org.apache.logging.log4j</groupId><artifactId>log4j-slf4j-impl</artifactId></exclusion>
      </exclusions>
    </dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>$slf4j</version></dependency>
  </dependencies>
</project>"

# The mark is written last, so an install that was cut short is done again from the start.
installed() { cmp --silent - "$directory/lib/installed" <<<"$pom"; }

if ! installed; then
  # Two tests may come here at once: the one that finds the lock taken waits for the other.
  mkdir -p "$directory"
  cd "$directory"
  exec 9>lock
  flock 9
  if ! installed; then
    rm -rf lib/installed lib
    echo "$pom" >pom.xml
    mvn --quiet --batch-mode dependency:copy-dependencies -DoutputDirectory="$directory/lib" >&2
    cp pom.xml lib/installed
  fi
fi
echo "$directory/lib"
