"""Requests and their answers."""

import queue

from clients import END, Client, properties
from habit import PATIENCE, QOS, ROOT, Unexpected, expect, expect_each_once, habit, numbers, until

REQUESTS = f"{ROOT}/requests"


def caller():
    answers = queue.Queue()

    def next_answer(request):
        try:
            return answers.get(timeout=PATIENCE)
        except queue.Empty:
            raise Unexpected(f"request {request} has got no answer") from None

    return Client().each_message(answers.put).start(), next_answer


@habit()
def reply_topic_for_each_request():
    """A caller subscribes to a new reply topic, sends its request without a wait, and unsubscribes. Each of 40 calls is answered."""
    service = Client()
    service.each_message(lambda request: service.publish(f"{ROOT}/replies/{int(request.payload)}", request.payload, QOS))
    service.start().listen(REQUESTS)
    client, next_answer = caller()
    for request in numbers(40):
        client.subscribe(f"{ROOT}/replies/{request}", QOS)
        client.publish(REQUESTS, request, QOS)
        expect(next_answer(request).payload.decode() == request, f"request {request} has got the answer to another")
        client.unsubscribe(f"{ROOT}/replies/{request}")


@habit(versions="5.0")
def response_topic_and_correlation():
    """A service answers to the Response Topic. Each answer has the Correlation Data and the User Properties of its request."""

    def answer(request):
        given = request.properties
        echoed = properties("PUBLISH", CorrelationData=given.CorrelationData, UserProperty=given.UserProperty)
        service.publish(given.ResponseTopic, "done", QOS, properties=echoed)

    service = Client().each_message(answer)
    service.start().listen(REQUESTS)
    client, next_answer = caller()
    client.listen(f"{ROOT}/replies")
    for number in range(50):
        key, trace = bytes([0, 255, number]), [("trace", str(number)), ("trace", "again")]
        asking = properties("PUBLISH", ResponseTopic=f"{ROOT}/replies", CorrelationData=key, UserProperty=trace)
        client.publish(REQUESTS, "do", QOS, properties=asking)
        got = next_answer(number).properties
        expect((got.CorrelationData, got.UserProperty) == (key, trace), f"request {number} has got {got}")


@habit()
def device_announces_itself_and_gets_its_settings():
    """A device subscribes and says hello in on_connect. A server answers at once, and each of 30 devices gets that answer."""
    server = Client()
    server.each_message(lambda hello: server.publish(f"{ROOT}/settings/{int(hello.payload)}", END, QOS))
    server.start().listen(REQUESTS)
    for number in range(30):

        def announce(client, *_, number=number):
            client.subscribe(f"{ROOT}/settings/{number}", QOS)
            client.publish(REQUESTS, number, QOS)

        device = Client(f"device{number}")
        device.on_connect = announce
        device.dial().loop_start()
        device.before_end()
        device.leave()


@habit()
def logger_of_requests_and_answers():
    """One client asks, a second answers, and a third logs both. The log has each request before its answer."""
    count = 1000 if QOS == 0 else 100
    asker, service, logger = Client(), Client(), Client()

    def ask_again(answer):
        if (number := int(answer.payload.split()[1]) + 1) < count:
            asker.publish(REQUESTS, f"start {number}", QOS)

    asker.each_message(ask_again).start().listen(f"{ROOT}/answers")
    service.each_message(lambda request: service.publish(f"{ROOT}/answers", request.payload.replace(b"start", b"done"), QOS))
    service.start().listen(REQUESTS)
    logger.start().listen(f"{ROOT}/#")
    asker.publish(REQUESTS, "start 0", QOS)
    until(lambda: len(logger.texts) >= 2 * count, "all requests and answers", lambda: len(logger.texts))
    expect_each_once(logger.texts, [f"{word} {number}" for number in range(count) for word in ("start", "done")])
    place = {text: place for place, text in enumerate(logger.texts)}
    early = sum(place[f"done {number}"] < place[f"start {number}"] for number in range(count))
    expect(not early, f"{early} of {count} answers came before their request")
