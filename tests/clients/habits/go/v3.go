// Habits of paho.mqtt.golang, the library of Telegraf.
package main

import (
	"sync"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
)

var habitsOfV3 = []habit{
	{"tokens_are_not_awaited", "3.1.1", "0 1 2",
		"A program publishes 5,000 messages, waits only for the last token, and disconnects. Each arrives once, in order.",
		tokensAreNotAwaited},
	{"goroutine_for_each_message", "3.1.1", "0 1 2",
		"2,000 goroutines publish through one client, and each waits for its token. Each message arrives once.",
		goroutineForEachMessage},
	{"handler_starts_a_goroutine", "3.1.1", "1 2",
		"A handler answers each of 3,000 waiting jobs in a goroutine. Each result arrives once.",
		handlerStartsAGoroutine},
	{"subscribe_behind_a_backlog", "3.1.1", "1 2",
		"A service resumes its session and waits for its SUBACK, while a slow handler has a backlog. It gets each message once, in order.",
		subscribeBehindABacklog},
	{"flush_by_size_or_timer", "3.1.1", "1 2",
		"A collector acknowledges when it has written 1,000 messages, or on a timer. It gets its backlog of 2,000 once, in order.",
		flushBySizeOrTimer},
	{"health_check_by_echo", "3.1.1", "0 1 2",
		"A probe connects with one client id, subscribes, and publishes to itself. Each of 20 probes gets its echo.",
		healthCheckByEcho},
}

func options() *mqtt.ClientOptions {
	return mqtt.NewClientOptions().AddBroker(address)
}

func lasting(name string) *mqtt.ClientOptions {
	return options().SetClientID(root + "-" + name).SetCleanSession(false)
}

func await(token mqtt.Token) {
	expect(token.WaitTimeout(patience), "waited in vain for a token")
	check(token.Error())
}

func connect(options *mqtt.ClientOptions) mqtt.Client {
	client := mqtt.NewClient(options)
	await(client.Connect())
	return client
}

func (in *inbox) handle(_ mqtt.Client, message mqtt.Message) {
	in.add(message.Payload())
}

func listen(topic string) *inbox {
	in := &inbox{}
	await(connect(options()).Subscribe(topic, qos, in.handle))
	return in
}

// Publishes for the other side of a habit, in batches that every broker takes: Mosquitto drops what exceeds 20 open messages at QoS 2.
func feed(topic string, payloads []string) {
	client, batch := connect(options()), 200
	if qos == 2 {
		batch = 20
	}
	for place, payload := range payloads {
		if token := client.Publish(topic, qos, false, payload); (place+1)%batch == 0 || place == len(payloads)-1 {
			await(token)
		}
	}
}

// Leaves jobs in the session of an absent client.
func backlog(name string, payloads []string) {
	client := connect(lasting(name))
	await(client.Subscribe(jobs, qos, nil))
	client.Disconnect(uint(patience.Milliseconds()))
	feed(jobs, payloads)
}

func tokensAreNotAwaited() {
	in, client := listen(jobs), connect(options())
	for _, number := range numbers(5000) {
		client.Publish(jobs, qos, false, number)
	}
	await(client.Publish(jobs, qos, false, end))
	client.Disconnect(250)
	expectInOrder(in.beforeEnd(), numbers(5000))
}

func goroutineForEachMessage() {
	in, client := listen(jobs), connect(options())
	var all sync.WaitGroup
	for _, number := range numbers(2000) {
		all.Go(func() { await(client.Publish(jobs, qos, false, number)) })
	}
	all.Wait()
	client.Publish(jobs, qos, false, end)
	expectEachOnce(in.beforeEnd(), numbers(2000))
}

func handlerStartsAGoroutine() {
	backlog("worker", numbers(3000))
	in := listen(results)
	connect(lasting("worker").SetDefaultPublishHandler(func(client mqtt.Client, job mqtt.Message) {
		go func() { await(client.Publish(results, qos, false, job.Payload())) }()
	}))
	expectEachOnce(in.first(3000), numbers(3000))
}

func subscribeBehindABacklog() {
	backlog("service", append(numbers(1500), end))
	in := &inbox{}
	slowly := func(client mqtt.Client, message mqtt.Message) {
		time.Sleep(time.Millisecond)
		in.handle(client, message)
	}
	await(connect(lasting("service").SetDefaultPublishHandler(slowly)).Subscribe(jobs, qos, slowly))
	expectInOrder(in.beforeEnd(), numbers(1500))
}

func flushBySizeOrTimer() {
	backlog("collector", append(numbers(2000), end))
	in, arrived := &inbox{}, make(chan mqtt.Message, 1000)
	connect(lasting("collector").SetAutoAckDisabled(true).SetDefaultPublishHandler(func(_ mqtt.Client, message mqtt.Message) {
		arrived <- message
	}))
	go func() {
		var batch []mqtt.Message
		for timer := time.Tick(50 * time.Millisecond); ; {
			select {
			case message := <-arrived:
				if batch = append(batch, message); len(batch) < 1000 {
					continue
				}
			case <-timer:
			}
			for _, message := range batch {
				in.add(message.Payload())
				message.Ack()
			}
			batch = nil
		}
	}()
	expectInOrder(in.beforeEnd(), numbers(2000))
}

func healthCheckByEcho() {
	for _, number := range numbers(20) {
		in, probe := &inbox{}, connect(options().SetClientID(root+"-probe"))
		await(probe.Subscribe(jobs, qos, in.handle))
		await(probe.Publish(jobs, qos, false, number))
		expectInOrder(in.first(1), []string{number})
		probe.Disconnect(250)
	}
}
