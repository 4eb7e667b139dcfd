// Call `publishes` before connecting: a session's queued messages arrive right after CONNACK. `send` waits through a reconnect.
import com.hivemq.client.mqtt.*;
import static com.hivemq.client.mqtt.datatypes.MqttQos.EXACTLY_ONCE;

public class Hive {
    public static void main(String[] args) {
        var broker = java.net.URI.create(args[0]);
        var client = MqttClient.builder().useMqttVersion5().identifier("hive").serverHost(broker.getHost()).serverPort(broker.getPort())
            .automaticReconnectWithDefaultConfig().buildBlocking();
        client.toAsync().publishes(MqttGlobalPublishFilter.ALL, message -> System.out.println(new String(message.getPayloadAsBytes())));
        client.connectWith().cleanStart(false).sessionExpiryInterval(86400).send();
        client.subscribeWith().topicFilter("lines/hive").qos(EXACTLY_ONCE).send();
        for (var lines = new java.util.Scanner(System.in); lines.hasNextLine();)
            client.publishWith().topic("lines/hive").qos(EXACTLY_ONCE).payload(lines.nextLine().getBytes()).send();
    }
}
