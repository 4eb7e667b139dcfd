// Tested with Paho 1.3.12. Only MQTTAsync reconnects by itself; MQTTClient does not.
// tests/clients/answers/c/paho.c has the options for MQTT 5.0.
#include <MQTTAsync.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static int show(void *context, char *topic, int length, MQTTAsync_message *message) {
    printf("%.*s\n", message->payloadlen, (char *)message->payload); fflush(stdout);
    MQTTAsync_freeMessage(&message); MQTTAsync_free(topic); return 1;
}

int main(int argc, char **argv) {
    MQTTAsync client;
    MQTTAsync_connectOptions options = MQTTAsync_connectOptions_initializer;
    options.MQTTVersion = MQTTVERSION_3_1_1; options.cleansession = 0; options.automaticReconnect = 1;
    if (MQTTAsync_create(&client, argv[1], "c", MQTTCLIENT_PERSISTENCE_NONE, NULL)
        || MQTTAsync_setCallbacks(client, NULL, NULL, show, NULL) || MQTTAsync_connect(client, &options)) return 1;
    while (MQTTAsync_subscribe(client, "lines/c", 2, NULL)) usleep(10000); /* not connected yet */
    for (char line[1024]; fgets(line, sizeof line, stdin);)
        while (MQTTAsync_send(client, "lines/c", strcspn(line, "\n"), line, 2, 0, NULL)) usleep(10000); /* offline: try again */
    pause();
}
