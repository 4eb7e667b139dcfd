// Host URL: Eclipse Tahu's host application. It prints the name and value of each metric in data, and asks for rebirths as it sees fit.

import java.lang.reflect.Proxy;
import java.util.List;
import org.eclipse.tahu.host.HostApplication;
import org.eclipse.tahu.host.api.MultiHostApplicationEventHandler;
import org.eclipse.tahu.message.SparkplugBPayloadDecoder;
import org.eclipse.tahu.message.model.Metric;
import org.eclipse.tahu.model.MqttServerDefinition;
import org.eclipse.tahu.mqtt.*;

public class Host {
    public static void main(String[] arguments) throws Exception {
        ((ch.qos.logback.classic.Logger) org.slf4j.LoggerFactory.getLogger("ROOT")).setLevel(ch.qos.logback.classic.Level.WARN);
        var kind = MultiHostApplicationEventHandler.class;
        var handler = Proxy.newProxyInstance(kind.getClassLoader(), new Class<?>[] {kind}, (self, method, values) -> {
            if (method.getName().equals("onDataMetric") && values[values.length - 1] instanceof Metric metric) {
                System.out.println("metric " + metric.getName() + "|" + metric.getValue());
            }
            return null;
        });
        var server = new MqttServerDefinition(
            new MqttServerName("quartet"), new MqttClientId("host", false), new MqttServerUrl(arguments[0]), null, null, 5, null);
        new HostApplication(kind.cast(handler), "scada", List.of("spBv1.0/plant/#"), List.of(server), null, new SparkplugBPayloadDecoder(), true)
            .start(true);
        Thread.currentThread().join();
    }
}
