// Habits of paho.golang, through its autopaho. The other side of each speaks MQTT 3.1.1.
package main

import (
	"context"
	"net/url"
	"sync"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/paho"
)

var habitsOfV5 = []habit{
	{"queue_before_the_connection", "5.0", "0 1 2",
		"A program hands 2,000 messages to autopaho's queue before it is connected. Each arrives once, in order.",
		queueBeforeTheConnection},
	{"goroutine_for_each_request", "5.0", "0 1 2",
		"2,000 goroutines publish through one client, more than the broker's Receive Maximum. Each succeeds, and each message arrives once.",
		goroutineForEachRequest},
	{"publish_inside_the_handler", "5.0", "1 2",
		"A handler publishes a result for each of 300 waiting jobs, and waits for its acknowledgement. Each result arrives once, in order.",
		publishInsideTheHandler},
	{"acknowledge_by_hand", "5.0", "1 2",
		"A reader acknowledges by hand, which the library sends on a timer. It gets 1,000 messages once, in order.",
		acknowledgeByHand},
}

var forever = context.Background()

type handler = func(paho.PublishReceived) (bool, error)

func dial(config autopaho.ClientConfig) *autopaho.ConnectionManager {
	broker, err := url.Parse(address)
	check(err)
	config.ServerUrls = []*url.URL{broker}
	client, err := autopaho.NewConnection(forever, config)
	check(err)
	return client
}

func connected(config autopaho.ClientConfig) *autopaho.ConnectionManager {
	client := dial(config)
	limit, cancel := context.WithTimeout(forever, patience)
	defer cancel()
	check(client.AwaitConnection(limit))
	return client
}

func subscribe(client *autopaho.ConnectionManager) {
	_, err := client.Subscribe(forever, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: jobs, QoS: qos}}})
	check(err)
}

func queueBeforeTheConnection() {
	in, client := listen(jobs), dial(autopaho.ClientConfig{})
	for _, number := range append(numbers(2000), end) {
		check(client.PublishViaQueue(forever, &autopaho.QueuePublish{Publish: &paho.Publish{Topic: jobs, QoS: qos, Payload: []byte(number)}}))
	}
	expectInOrder(in.beforeEnd(), numbers(2000))
}

func goroutineForEachRequest() {
	in, client := listen(jobs), connected(autopaho.ClientConfig{})
	publish := func(text string) {
		_, err := client.Publish(forever, &paho.Publish{Topic: jobs, QoS: qos, Payload: []byte(text)})
		check(err)
	}
	var all sync.WaitGroup
	for _, number := range numbers(2000) {
		all.Go(func() { publish(number) })
	}
	all.Wait()
	publish(end)
	expectEachOnce(in.beforeEnd(), numbers(2000))
}

func publishInsideTheHandler() {
	config := autopaho.ClientConfig{SessionExpiryInterval: 3600, ClientConfig: paho.ClientConfig{ClientID: root + "-worker"}}
	absent := connected(config)
	subscribe(absent)
	check(absent.Disconnect(forever))
	feed(jobs, append(numbers(300), end))
	in := listen(results)
	config.OnPublishReceived = []handler{func(job paho.PublishReceived) (bool, error) {
		_, err := job.Client.Publish(forever, &paho.Publish{Topic: results, QoS: qos, Payload: job.Packet.Payload})
		check(err)
		return true, nil
	}}
	dial(config)
	expectInOrder(in.beforeEnd(), numbers(300))
}

func acknowledgeByHand() {
	in := &inbox{}
	store := func(received paho.PublishReceived) (bool, error) {
		in.add(received.Packet.Payload)
		return true, received.Client.Ack(received.Packet)
	}
	config := paho.ClientConfig{EnableManualAcknowledgment: true, OnPublishReceived: []handler{store}}
	subscribe(connected(autopaho.ClientConfig{ClientConfig: config}))
	feed(jobs, append(numbers(1000), end))
	expectInOrder(in.beforeEnd(), numbers(1000))
}
