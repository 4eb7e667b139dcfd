//! The table of all options.

/// Calls the macro `$then` with all options. Each has its help text, its field, its key in JSON if that differs, its type, and what else
/// is known of it.
#[macro_export]
macro_rules! with_link_options {
    ($then:ident) => { $then! {
        /// Target URL: postgresql://, kafka://, kafkas://, mqtt://, mqtts://, ws://, wss://, http://, https://, or local:// for this
        /// cluster
        to: String = flag("to", "URL").of(&[POSTGRESQL, KAFKA, HTTP, MQTT, LOCAL]).shown(MAIN, "Target");
        /// Instead of --to: URL of a Kafka cluster whose records the link publishes in this cluster
        from: Option<String> = flag("from", "URL").of(&[FROM]).shown(MAIN, "Source");
        /// Topic filter of the messages that go to the target; may be repeated
        filters: Vec<String> = flag("filter", "FILTER").of(&[POSTGRESQL, KAFKA, HTTP, MQTT, LOCAL])
            .shown(MAIN, "Topic filters").example("plant/#");
        /// Read the messages from this stream, including its history
        from_stream: Option<String> = flag("stream", "NAME").of(&[POSTGRESQL, KAFKA, HTTP, MQTT, LOCAL])
            .shown(DELIVERY, "Read from the stream");
        /// Where to start in the stream: earliest (the default), position:N, last:N, 1h, or 2027-03-31T18:00:00Z
        since: Option<String> = flag("since", "START").of(&[POSTGRESQL, KAFKA, HTTP, MQTT, LOCAL])
            .shown(DELIVERY, "Start in the stream").example("earliest");
        /// Payload decoder: sparkplug forwards each Sparkplug B metric separately, with the name and type from its birth message
        decode: Option<String> = flag("decode", "FORMAT").of(&[POSTGRESQL, KAFKA, HTTP, LOCAL]).with(Input::Choice(&["sparkplug"]))
            .shown(CONTENT, "Decode");
        /// Scope of the message order: link keeps all messages in one order; tenant keeps the order only within each tenant, so that a
        /// failing tenant does not block the others
        order: Option<String> = flag("order", "SCOPE").with(Input::Choice(&["tenant", "link"])).shown(DELIVERY, "Keep the order of each");
        /// Let the link read and write the topics of all tenants. Without it a link reaches only the tenants that it names, unless it uses
        /// a message's tenant in a field or in --order
        all_tenants: bool = switch("all-tenants").since(9).shown(DELIVERY, "Reach the topics of all tenants");
        /// Send the message id and an idempotency key with each message. The key stays the same after a retry, and after a restore from a
        /// backup
        derive_keys: bool = switch("derive-keys").shown(DELIVERY, "Send derived keys and message ids");
        /// Let a message that deletes a retained value or a Kafka key bypass --where and --body
        pass_deletions: bool = switch("pass-deletions").of(&[KAFKA, MQTT, LOCAL])
            .shown(DELIVERY, "Deletions bypass the filter and the new payload");
        /// With --decode: ask an edge node for a rebirth when the link has no birth message for its data, at most every 30 s
        rebirth: bool = switch("rebirth").of(&[POSTGRESQL, KAFKA, HTTP, LOCAL]).shown(CONTENT, "Ask edge nodes for rebirths");
        /// With --decode: ignore gaps in the Sparkplug sequence number (seq), for edge nodes that count wrongly. If a birth message is
        /// lost, metrics can then get wrong names
        no_seq_check: bool = switch("no-seq-check").of(&[POSTGRESQL, KAFKA, HTTP, LOCAL])
            .shown(CONTENT, "Trust a birth across a break in seq");
        /// Forward only messages for which this jq expression is true, such as '.celsius > 90'
        condition as "where": Option<String> = flag("where", "JQ").with(Input::Code)
            .shown(CONTENT, "Only if (jq)").example(".celsius > 90");
        /// Forward each element of this array separately; a jq expression such as .readings
        each: Option<String> = flag("each", "JQ").of(&[POSTGRESQL, KAFKA, HTTP, LOCAL, FROM]).with(Input::Code)
            .shown(CONTENT, "For each element of (jq)").example(".readings");
        /// Send the result of this jq expression instead of the payload, such as '{topic: $topic, celsius}'
        body: Option<String> = flag("body", "JQ").of(&[KAFKA, HTTP, MQTT, LOCAL, FROM]).with(Input::Code)
            .shown(CONTENT, "New payload (jq)").example("{topic: $topic, celsius}");
        /// With local:// or --from: the topic on which messages are published in this cluster
        topic: Option<String> = flag("topic", "TEMPLATE").of(&[LOCAL, FROM])
            .shown(MAIN, "Topic to publish to").example("alarms/{topic.2}");
        /// Maximum messages per transaction or request; by default 4096, for PostgreSQL 1024, for local:// and --from 256, for HTTP 100
        batch: Option<u16> = flag("batch", "COUNT").of(&[POSTGRESQL, KAFKA, HTTP, LOCAL, FROM]).shown(DELIVERY, "Messages in a batch");
        /// How long to wait for a batch to fill, such as 1s; at most 20s
        linger: Option<String> = flag("linger", "TIME").of(&[POSTGRESQL, KAFKA, HTTP]).with(Input::Milliseconds)
            .shown(DELIVERY, "Wait for a batch to fill").example("0s");
        /// Retry timeout: how long the link retries after a temporary error of its target, while later messages wait; by default 15min
        patience: Option<String> = flag("patience", "TIME").of(&[POSTGRESQL, KAFKA, HTTP]).with(Input::Seconds)
            .shown(DELIVERY, "Wait for a flaky target").example("15min");
        /// TABLE or SCHEMA.TABLE, created if it is missing; by default the link's name
        table: Option<String> = flag("table", "TABLE").under("PostgreSQL").of(&[POSTGRESQL])
            .shown(MAIN, "Table").example("the link's name");
        /// An additional column, such as celsius:numeric=json.temperature; may be repeated
        columns: Vec<String> = flag("column", "NAME[:TYPE]=FIELD").under("PostgreSQL").of(&[POSTGRESQL])
            .shown(MAIN, "Further columns").example("celsius:numeric=json.temperature");
        /// Keep only the latest row for each value of these comma-separated key columns
        upsert: Vec<String> = flag("upsert", "KEY").under("PostgreSQL").of(&[POSTGRESQL]).shown(DELIVERY, "Key columns for upserts");
        /// Do not write this standard column, such as position, because your table uses that name for something else; may be repeated
        skip_columns: Vec<String> = flag("skip-column", "NAME").under("PostgreSQL").of(&[POSTGRESQL])
            .shown(DELIVERY, "Standard columns to leave alone");
        /// Time zone for timestamps that have none, such as Europe/Berlin or +02:00; by default the database's
        time_zone: Option<String> = flag("time-zone", "ZONE").under("PostgreSQL").of(&[POSTGRESQL]).with(Input::Signed)
            .shown(DELIVERY, "Time zone").example("the database's");
        /// Kafka topic to write to; by default the link's name. With --from: the comma-separated topics to read
        kafka_topic: Option<String> = flag("kafka-topic", "TEMPLATE").under("Kafka").of(&[KAFKA, FROM])
            .shown(MAIN, "Kafka topic").example("the link's name");
        /// Record key, which chooses the partition; by default {topic}
        kafka_key: Option<String> = flag("kafka-key", "TEMPLATE").under("Kafka").of(&[KAFKA])
            .shown(MAIN, "Record key").example("{topic}");
        /// Compression codec: gzip, snappy, lz4 or zstd; by default none
        kafka_compression: Option<String> = flag("kafka-compression", "CODEC").under("Kafka").of(&[KAFKA]).with(Input::Choice(&["gzip", "snappy", "lz4", "zstd"]))
            .shown(DELIVERY, "Compression");
        /// Send an empty payload as a tombstone, which deletes its key
        kafka_tombstones: bool = switch("kafka-tombstones").under("Kafka").of(&[KAFKA])
            .shown(DELIVERY, "An empty payload deletes its key");
        /// In values that are inserted into the --kafka-topic template, escape every byte except letters and digits as -XX, so that
        /// different values get different topics
        kafka_escape: bool = switch("kafka-escape").under("Kafka").of(&[KAFKA]).shown(DELIVERY, "Escape fields in the Kafka topic");
        /// With --from: also read the records that are there already
        kafka_from_beginning: bool = switch("kafka-from-beginning").under("Kafka").of(&[FROM])
            .shown(DELIVERY, "Also read existing records");
        /// Topic filter of the messages that come from the other broker; may be repeated
        remote_filters: Vec<String> = flag("remote-filter", "FILTER").under("Other brokers").of(&[MQTT])
            .shown(MAIN, "Filters at the other broker").example("orders/#");
        /// Topic prefix in this cluster; it is removed from outgoing messages and added to incoming ones
        local_prefix: Option<String> = flag("local-prefix", "PREFIX").under("Other brokers").of(&[MQTT])
            .shown(MAIN, "Prefix in this cluster");
        /// Topic prefix at the other broker; it is added to outgoing messages and removed from incoming ones
        remote_prefix: Option<String> = flag("remote-prefix", "PREFIX").under("Other brokers").of(&[MQTT])
            .shown(MAIN, "Prefix at the other broker");
        /// The client id at the other broker; by default the name of the link's stream
        client_id: Option<String> = flag("client-id", "ID").under("Other brokers").of(&[MQTT]).shown(DELIVERY, "Client id");
        /// Maximum QoS of forwarded messages; the brokers of AWS and Azure need 1
        maximum_qos: Option<u8> = flag("maximum-qos", "QOS").under("Other brokers").of(&[MQTT, LOCAL, FROM])
            .shown(DELIVERY, "Maximum QoS").example("2");
        /// Maximum messages that the link sends in a second; without it, the link slows down when the broker objects
        rate: Option<u32> = flag("rate", "COUNT").under("Other brokers").of(&[MQTT]).since(9)
            .shown(DELIVERY, "Maximum messages a second");
        /// Clear the RETAIN flag of outgoing messages
        no_retain: bool = switch("no-retain").under("Other brokers").of(&[MQTT, LOCAL, FROM]).shown(DELIVERY, "Clear the RETAIN flag");
        /// Topic at the other broker that is set to 1 while the link is connected, and to 0 otherwise
        state_topic: Option<String> = flag("state-topic", "TOPIC").under("Other brokers").of(&[MQTT]).shown(DELIVERY, "State topic");
        /// Application protocol to request in the TLS handshake (ALPN), such as x-amzn-mqtt-ca
        alpn: Option<String> = flag("alpn", "PROTOCOL").under("Other brokers").of(&[MQTT]).shown(TLS, "ALPN");
        /// Do not check the host name in the broker's certificate; it must still be signed by a CA of --authority-secret
        no_host_check: bool = switch("no-host-check").under("Other brokers").of(&[MQTT]).shown(TLS, "Do not check the host name");
        /// Request format: batch (many messages as JSON), single (one message per request; the default with --body or template fields) or
        /// lines (one message per line)
        format: Option<String> = flag("format", "FORMAT").under("HTTP").of(&[HTTP]).with(Input::Choice(&["batch", "single", "lines"]))
            .shown(MAIN, "Format");
        /// HTTP method: POST (the default), PUT, PATCH, DELETE or GET
        method: Option<String> = flag("method", "METHOD").under("HTTP").of(&[HTTP]).with(Input::Choice(&["POST", "PUT", "PATCH", "DELETE", "GET"]))
            .shown(MAIN, "Method");
        /// Content type of the request body
        content_type: Option<String> = flag("content-type", "TYPE").under("HTTP").of(&[HTTP]).shown(MAIN, "Content type");
        /// A request header; may be repeated
        headers: Vec<String> = flag("header", "HEADER=TEMPLATE").under("HTTP").of(&[HTTP])
            .shown(DELIVERY, "Headers").example("X-Topic={topic}");
        /// A request header whose value is a secret; may be repeated
        header_secrets: Vec<String> = flag("header-secret", "HEADER=SECRET").under("HTTP").of(&[HTTP])
            .shown(TLS, "Secret headers").example("X-Api-Key=SECRET");
        /// The full URL, for URLs that contain a credential; --to then names only the host
        url_secret: Option<String> = flag("url-secret", "SECRET").under("HTTP").of(&[HTTP]).shown(TLS, "Secret with the whole URL");
        /// The password of the URL's user; for HTTP without a user, a bearer token
        password_secret: Option<String> = flag("password-secret", "SECRET").under("Secrets").of(&[POSTGRESQL, KAFKA, HTTP, MQTT, FROM])
            .shown(MAIN, "Name of the secret with its password");
        /// The CAs (PEM) that verify the target's certificate; by default the system CAs of the node's machine
        authority_secret: Option<String> = flag("authority-secret", "SECRET").under("Secrets").of(&[POSTGRESQL, KAFKA, HTTP, MQTT, FROM])
            .shown(TLS, "Secret with the CAs");
        /// Client certificate (PEM) that the link presents to the target
        certificate_secret: Option<String> = flag("certificate-secret", "SECRET").under("Secrets").of(&[POSTGRESQL, KAFKA, HTTP, MQTT, FROM])
            .shown(TLS, "Secret with the certificate");
        /// Private key (PEM) of the client certificate
        key_secret: Option<String> = flag("key-secret", "SECRET").under("Secrets").of(&[POSTGRESQL, KAFKA, HTTP, MQTT, FROM])
            .shown(TLS, "Secret with its key");
        /// Subscriptions of earlier definitions, which the link ends at the other broker. The cluster sets them
        retired_filters: Vec<String> = internal().of(&[MQTT]);
    } };
}
