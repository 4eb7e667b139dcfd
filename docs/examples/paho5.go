// Use PublishViaQueue: it keeps messages while there is no connection. After an error of Publish, a message may still be in the session,
// and publishing it again would double it. Without ReconnectBackoff the library waits 10 s after a failed attempt.

package main

import ("bufio"; "context"; "fmt"; "log"; "net/url"; "os"; "time")
import ("github.com/eclipse/paho.golang/autopaho"; "github.com/eclipse/paho.golang/paho")

func check(err error) { if err != nil { log.Fatal(err) } }
func show(r paho.PublishReceived) (bool, error) { fmt.Printf("%s\n", r.Packet.Payload); return true, nil }

func main() {
	ctx := context.Background()
	broker, err := url.Parse(os.Args[1]); check(err)
	client, err := autopaho.NewConnection(ctx, autopaho.ClientConfig{ServerUrls: []*url.URL{broker}, KeepAlive: 60,
		SessionExpiryInterval: 86400, ReconnectBackoff: autopaho.NewConstantBackoff(time.Second),
		ClientConfig: paho.ClientConfig{ClientID: "go5", OnPublishReceived: []func(paho.PublishReceived) (bool, error){show}}})
	check(err); check(client.AwaitConnection(ctx))
	_, err = client.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: "lines/go5", QoS: 2}}}); check(err)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		check(client.PublishViaQueue(ctx, &autopaho.QueuePublish{Publish: &paho.Publish{Topic: "lines/go5", QoS: 2, Payload: lines.Bytes()}}))
	}
	select {}
}
