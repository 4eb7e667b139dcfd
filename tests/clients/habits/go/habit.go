// What the habits in Go share: the broker and topics of this run, waiting and checking.
package main

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"
)

type habit struct {
	name, version, levels, expects string
	run                            func()
}

// The payload that a publisher sends last. When it has arrived, nothing earlier is still on its way.
const end = "end"

var (
	address  = "tcp://127.0.0.1:" + os.Getenv("HABIT_PORT")
	root     = os.Getenv("HABIT_ROOT")
	qos      = byte(given("HABIT_QOS"))
	patience = time.Duration(given("HABIT_PATIENCE")) * time.Second
	jobs     = root + "/jobs"
	results  = root + "/results"
)

func given(name string) int {
	number, _ := strconv.Atoi(os.Getenv(name))
	return number
}

func expect(holds bool, otherwise string, values ...any) {
	if !holds {
		fmt.Fprintf(os.Stderr, otherwise+"\n", values...)
		os.Exit(1)
	}
}

func check(err error) {
	expect(err == nil, "the library says: %v", err)
}

func numbers(count int) []string {
	texts := make([]string, count)
	for number := range texts {
		texts[number] = strconv.Itoa(number)
	}
	return texts
}

// An inbox collects the payloads that a handler gets.
type inbox struct {
	lock  sync.Mutex
	texts []string
}

func (in *inbox) add(payload []byte) {
	in.lock.Lock()
	defer in.lock.Unlock()
	in.texts = append(in.texts, string(payload))
}

// Returns what has arrived when it is enough, or when no more comes.
func (in *inbox) when(isEnough func([]string) bool) []string {
	for last, since := 0, time.Now(); ; time.Sleep(5 * time.Millisecond) {
		in.lock.Lock()
		texts := in.texts
		in.lock.Unlock()
		if len(texts) != last {
			last, since = len(texts), time.Now()
		}
		if isEnough(texts) || time.Since(since) > patience {
			return texts
		}
	}
}

func (in *inbox) first(count int) []string {
	return in.when(func(texts []string) bool { return len(texts) >= count })
}

func (in *inbox) beforeEnd() []string {
	texts := in.when(func(texts []string) bool { return slices.Contains(texts, end) })
	expect(slices.Contains(texts, end), "the last message has not come, after %d others", len(texts))
	return texts[:slices.Index(texts, end)]
}

func expectEachOnce(got, sent []string) {
	came := map[string]bool{}
	for _, text := range got {
		came[text] = true
	}
	lost := len(slices.DeleteFunc(slices.Clone(sent), func(text string) bool { return came[text] }))
	twice, others := len(got)-len(came), len(came)-len(sent)+lost
	expect(lost+twice+others == 0, "of %d messages, %d are missing and %d came again; %d others came", len(sent), lost, twice, others)
}

func expectInOrder(got, sent []string) {
	expectEachOnce(got, sent)
	for place, due := range sent {
		expect(got[place] == due, "all %d messages came, but %s before %s", len(sent), got[place], due)
	}
}
