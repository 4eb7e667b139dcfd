import com.hivemq.embedded.EmbeddedHiveMQ;

void main() throws Exception {
    var conf = Files.createDirectories(Path.of("conf").toAbsolutePath());
    // Unless it is told otherwise, HiveMQ sends statistics to its makers.
    Files.writeString(conf.resolve("config.xml"), """
        <hivemq>
          <listeners><tcp-listener><port>30100</port><bind-address>127.0.0.1</bind-address></tcp-listener></listeners>
          <anonymous-usage-statistics><enabled>false</enabled></anonymous-usage-statistics>
        </hivemq>
        """);
    EmbeddedHiveMQ.builder()
        .withConfigurationFolder(conf)
        .withDataFolder(Files.createDirectories(conf.resolveSibling("data")))
        .withExtensionsFolder(Files.createDirectories(conf.resolveSibling("extensions")))
        .build().start().join();
    Thread.currentThread().join();
}
