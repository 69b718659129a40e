// The counterpart of `hikyaku bench` for RabbitMQ quorum queues, with the same flags, progress notes and report fields.
//
// Queue i is declared on node i, which makes that node its leader, and client i uses queue i and node i, all modulo
// their numbers. The program fails if a confirmed message is lost, altered or left in its queue.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	// Confirmed messages count as lost if they have not arrived by then.
	drainTimeout = 60 * time.Second
	// Acknowledgements have no response. The report waits this long, so that their CPU time is counted.
	ackPause = 100 * time.Millisecond
)

var (
	nodes     = flag.String("nodes", "", "comma-separated HOST:PORT of each node")
	queues    = flag.Int("queues", 1, "number of queues")
	producers = flag.Int("producers", 1, "connections that publish")
	consumers = flag.Int("consumers", 1, "connections that consume")
	batch     = flag.Int("batch", 1, "unconfirmed messages per producer, and most messages per acknowledgement")
	prefetch  = flag.Int("prefetch", 1, "unacknowledged messages per consumer")
	bodyBytes = flag.Int("body-bytes", 100, "size of each body")
	seconds   = flag.Int("seconds", 1, "duration of the measurement")
	warmUp    = flag.Int("warm-up", 0, "seconds before the measurement")
	rate      = flag.Int("rate", 0, "messages per second on a fixed schedule; 0 sends as fast as possible")
)

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// inParallel calls work with each number below count, and waits for all calls.
func inParallel(count int, work func(number int)) {
	var group sync.WaitGroup
	for number := range count {
		group.Go(func() {
			work(number)
		})
	}
	group.Wait()
}

// connect opens a connection with one channel for the client with this number.
func connect(number int) *amqp.Channel {
	addresses := strings.Split(*nodes, ",")
	connection := must(amqp.Dial("amqp://guest:guest@" + addresses[number%len(addresses)]))
	return must(connection.Channel())
}

func queueName(number int) string {
	return fmt.Sprintf("benchmark-%d-%d", os.Getpid(), number%*queues)
}

// declare creates a quorum queue whose leader is the node of the channel.
func declare(channel *amqp.Channel, number int) {
	arguments := amqp.Table{"x-queue-type": "quorum", "x-queue-leader-locator": "client-local"}
	must(channel.QueueDeclare(queueName(number), true, false, false, false, arguments))
}

// schedule yields the start of each send until the end, and closes the channel. Without a rate, sends start when a
// producer is free, and the times are zero.
func schedule(turns chan<- time.Duration, run *ledger) {
	defer close(turns)
	if *rate == 0 {
		for run.now() < run.end {
			turns <- 0
		}
		return
	}
	interval := time.Second * time.Duration(*batch) / time.Duration(*rate)
	for due := interval; due < run.end; due += interval {
		// time.Sleep may be a millisecond late, which would count as latency.
		for wait := due - run.now(); wait > 0; wait = due - run.now() {
			pause := syscall.NsecToTimespec(int64(wait))
			_ = syscall.Nanosleep(&pause, nil) // the loop resumes an interrupted sleep
		}
		turns <- due
	}
}

// produce publishes a batch for each turn, and waits for its confirms.
func produce(channel *amqp.Channel, queue string, turns <-chan time.Duration, run *ledger) {
	body := make([]byte, *bodyBytes)
	confirms := make([]*amqp.DeferredConfirmation, *batch)
	for start := range turns {
		if start == 0 {
			start = run.now()
		}
		for i := range confirms {
			run.write(body, start)
			message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}
			confirms[i] = must(channel.PublishWithDeferredConfirm("", queue, false, false, message))
		}
		for _, confirm := range confirms {
			if !confirm.Wait() {
				log.Fatalf("a message to %s was not confirmed", queue)
			}
		}
		run.confirmed(start)
	}
}

// consume acknowledges what has arrived, up to a batch at a time.
func consume(channel *amqp.Channel, deliveries <-chan amqp.Delivery, run *ledger) {
	for last := range deliveries {
		check(run.received(last.Body))
	gather:
		for range *batch - 1 {
			select {
			case next, open := <-deliveries:
				if !open {
					return
				}
				check(run.received(next.Body))
				last = next
			default:
				break gather
			}
		}
		check(channel.Ack(last.DeliveryTag, true))
	}
}

func main() {
	log.SetFlags(0)
	log.SetPrefix("bench: ")
	flag.Parse()
	if *nodes == "" || min(*queues, *batch) < 1 || min(*producers, *consumers) < *queues || *bodyBytes < stampBytes {
		log.Fatalf("needs --nodes, a producer and a consumer per queue, and bodies of at least %d bytes", stampBytes)
	}

	senders := make([]*amqp.Channel, *producers)
	inParallel(*producers, func(i int) {
		senders[i] = connect(i)
		check(senders[i].Confirm(false))
	})
	inParallel(*queues, func(i int) { declare(senders[i], i) })
	receivers := make([]*amqp.Channel, *consumers)
	deliveries := make([]<-chan amqp.Delivery, *consumers)
	inParallel(*consumers, func(i int) {
		receivers[i] = connect(i)
		check(receivers[i].Qos(*prefetch, 0, false))
		deliveries[i] = must(receivers[i].Consume(queueName(i), "", false, false, false, false, nil))
	})

	run := newLedger(*bodyBytes, time.Duration(*warmUp)*time.Second, time.Duration(*seconds)*time.Second)
	for i, channel := range receivers {
		go consume(channel, deliveries[i], run)
	}
	turns := make(chan time.Duration)
	go schedule(turns, run)
	time.AfterFunc(run.begin, func() { log.Printf("measuring for %d s", *seconds) })
	inParallel(*producers, func(i int) { produce(senders[i], queueName(i), turns, run) })

	log.Print("draining the remaining messages")
	drainStart := time.Now()
	for run.outstanding() > 0 {
		if time.Since(drainStart) > drainTimeout {
			log.Fatalf("%d confirmed messages were lost", run.outstanding())
		}
		time.Sleep(5 * time.Millisecond)
	}
	drain := time.Since(drainStart)
	time.Sleep(ackPause)
	check(json.NewEncoder(os.Stdout).Encode(run.report(drain)))

	// Closing a channel returns its unacknowledged messages to the queue, where the deletion counts them.
	inParallel(*consumers, func(i int) { check(receivers[i].Close()) })
	inParallel(*queues, func(i int) {
		if left := must(senders[i].QueueDelete(queueName(i), false, false, false)); left > 0 {
			log.Fatalf("%d messages were left in %s", left, queueName(i))
		}
	})
}
