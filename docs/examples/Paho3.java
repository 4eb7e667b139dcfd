// If `publish` throws, the library has not taken the message: try again. If only its token fails with a lost connection, the library still
// has the message and sends it itself. The blocking MqttClient throws in both cases, so use MqttAsyncClient.
import org.eclipse.paho.client.mqttv3.*;

public class Paho3 {
    public static void main(String[] args) throws Exception {
        var client = new MqttAsyncClient(args[0], "java3", null); // null: the store is in memory
        var options = new MqttConnectOptions();
        options.setCleanSession(false); options.setAutomaticReconnect(true);
        client.setCallback(new MqttCallback() {
            public void messageArrived(String topic, MqttMessage message) { System.out.println(message); }
            public void connectionLost(Throwable cause) {} public void deliveryComplete(IMqttDeliveryToken token) {}
        });
        client.connect(options).waitForCompletion();
        client.subscribe("lines/java3", 2).waitForCompletion();
        for (var lines = new java.util.Scanner(System.in); lines.hasNextLine();)
            for (var line = lines.nextLine().getBytes();; Thread.sleep(10))
                try { client.publish("lines/java3", line, 2, false); break; } catch (MqttException offlineOrBusy) { /* try again */ }
    }
}
