// As subscriber it may repeat messages: it hands over a PUBLISH that is sent again because PUBREC was lost. It may also lose messages: it
// sends PUBREC while a message still waits for `messageArrived`, and empties that queue at a reconnect. A quick callback makes this rare.
import org.eclipse.paho.mqttv5.client.*;
import org.eclipse.paho.mqttv5.common.*;
import org.eclipse.paho.mqttv5.common.packet.MqttProperties;

public class Paho5 {
    public static void main(String[] args) throws Exception {
        java.util.logging.Logger.getLogger("").setLevel(java.util.logging.Level.WARNING); // else it logs each PUBCOMP
        var client = new MqttAsyncClient(args[0], "java5", null); // null: the store is in memory
        var options = new MqttConnectionOptions();
        options.setCleanStart(false); options.setSessionExpiryInterval(86400L); options.setAutomaticReconnect(true);
        client.setCallback(new MqttCallback() {
            public void messageArrived(String topic, MqttMessage message) { System.out.println(message); }
            public void disconnected(MqttDisconnectResponse why) {} public void connectComplete(boolean again, String broker) {}
            public void mqttErrorOccurred(MqttException error) {} public void deliveryComplete(IMqttToken token) {}
            public void authPacketArrived(int code, MqttProperties properties) {}
        });
        client.connect(options).waitForCompletion();
        client.subscribe("lines/java5", 2).waitForCompletion();
        for (var lines = new java.util.Scanner(System.in); lines.hasNextLine();)
            for (var line = lines.nextLine().getBytes();; Thread.sleep(10))
                try { client.publish("lines/java5", line, 2, false); break; } catch (MqttException offlineOrBusy) { /* try again */ }
    }
}
