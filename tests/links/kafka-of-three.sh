#!/usr/bin/env bash
# kafka-of-three.sh DIRECTORY ADDRESS: becomes the broker $KAFKA_NODE (2, 3 or 4) of a Kafka of three, on the port 909N.
set -euo pipefail
java=(java -Xmx384m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData -Dorg.slf4j.simpleLogger.defaultLogLevel=warn
  -cp "$("$(dirname "$0")/setup-kafka.sh")/*")
mkdir -p "$1/$KAFKA_NODE"
cd "$1/$KAFKA_NODE"
cat >server.properties <<END
process.roles=broker,controller
node.id=$KAFKA_NODE
log.dirs=data
controller.quorum.voters=2@$2:9082,3@$2:9083,4@$2:9084
controller.listener.names=CONTROLLER
listeners=CONTROLLER://$2:908$KAFKA_NODE,PLAINTEXT://$2:909$KAFKA_NODE
# The first one waits for the others to start.
initial.broker.registration.timeout.ms=600000
num.partitions=6
default.replication.factor=3
min.insync.replicas=2
offsets.topic.num.partitions=3
transaction.state.log.num.partitions=3
# A broker that is back soon leads again.
leader.imbalance.check.interval.seconds=5
log.cleaner.dedupe.buffer.size=2097152
END
[ -d data ] || "${java[@]}" kafka.tools.StorageTool format --cluster-id cXVhcnRldC1rYWZrYS0wMw --config server.properties
exec "${java[@]}" kafka.Kafka server.properties
