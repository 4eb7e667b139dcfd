import org.apache.activemq.artemis.core.config.impl.ConfigurationImpl;
import org.apache.activemq.artemis.core.server.JournalType;
import org.apache.activemq.artemis.core.server.embedded.EmbeddedActiveMQ;

void main() throws Exception {
    var configuration = new ConfigurationImpl()
        .setSecurityEnabled(false)
        .setJournalType(JournalType.NIO) // the default needs a native library
        .addAcceptorConfiguration("mqtt", "tcp://127.0.0.1:30100?protocols=MQTT");
    new EmbeddedActiveMQ().setConfiguration(configuration).start();
    Thread.currentThread().join();
}
