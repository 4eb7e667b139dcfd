// As subscriber this library may repeat messages. It gives every PUBLISH to the program, also one that the broker sends again because
// PUBREC was lost. No setting changes this. Put a number into the payload, and skip what you have seen.
//
// Publish one message at a time, if the order matters. After a reconnect the library sends PUBLISH again where it should send PUBREL, which
// the broker recognises. But new messages overtake old ones then, and the default store repeats them in random order.
//
// Wait for the store, not only for the token. A token also ends when a write fails, or when a reconnect takes its message over. The library
// still sends that message, so do not publish it again.

package main

import ("bufio"; "fmt"; "log"; "os"; "time"; mqtt "github.com/eclipse/paho.mqtt.golang")

func wait(token mqtt.Token) { if token.Wait(); token.Error() != nil { log.Fatal(token.Error()) } }

func main() {
	store := mqtt.NewOrderedMemoryStore()
	client := mqtt.NewClient(mqtt.NewClientOptions().AddBroker(os.Args[1]).SetClientID("go3").SetCleanSession(false).SetStore(store).
		SetMaxReconnectInterval(time.Second).SetDefaultPublishHandler(func(_ mqtt.Client, m mqtt.Message) { fmt.Printf("%s\n", m.Payload()) }))
	wait(client.Connect())
	wait(client.Subscribe("lines/go3", 2, nil))
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		token := client.Publish("lines/go3", 2, false, lines.Text()).(*mqtt.PublishToken)
		if token.Wait(); token.Error() != nil { log.Print(token.Error()) }
		for store.Get(fmt.Sprint("o.", token.MessageID())) != nil { time.Sleep(time.Millisecond) } // until PUBCOMP
	}
	select {}
}
