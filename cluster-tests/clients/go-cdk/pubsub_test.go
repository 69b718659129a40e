// The Go CDK's pubsub package against a running server, configured only by URLs and the SDK's variables.

package clients

import (
	"context"
	"fmt"
	"maps"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"gocloud.dev/gcerrors"
	"gocloud.dev/pubsub"
	"gocloud.dev/pubsub/awssnssqs"
)

var (
	// `run` limits the suite's time, and so every wait.
	ctx      = context.Background()
	address  = strings.TrimPrefix(os.Getenv("HIKYAKU_ENDPOINT"), "http://")
	settings = must(config.LoadDefaultConfig(ctx))
	// The Go CDK creates neither queues nor topics.
	queues = sqs.NewFromConfig(settings)
	topics = sns.NewFromConfig(settings)
)

func TestMain(m *testing.M) {
	// Without these, the clients would send their requests to AWS.
	if address == "" || os.Getenv("AWS_ENDPOINT_URL_SQS") == "" || os.Getenv("AWS_ENDPOINT_URL_SNS") == "" {
		panic("no endpoint is set; use ../run")
	}
	m.Run()
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// Creates a queue, and returns its URL for the Go CDK.
func createQueue(name string, attributes map[string]string) string {
	url := must(queues.CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: &name, Attributes: attributes})).QueueUrl
	return strings.Replace(*url, "http://", "awssqs://", 1)
}

func attributesOf(name string) map[string]string {
	url := must(queues.GetQueueUrl(ctx, &sqs.GetQueueUrlInput{QueueName: &name})).QueueUrl
	input := sqs.GetQueueAttributesInput{QueueUrl: url, AttributeNames: []types.QueueAttributeName{"All"}}
	return must(queues.GetQueueAttributes(ctx, &input)).Attributes
}

func openTopic(t *testing.T, url string) *pubsub.Topic {
	topic := must(pubsub.OpenTopic(ctx, url))
	t.Cleanup(func() { check(topic.Shutdown(ctx)) })
	return topic
}

func openSubscription(t *testing.T, url string) *pubsub.Subscription {
	subscription := must(pubsub.OpenSubscription(ctx, url))
	t.Cleanup(func() { check(subscription.Shutdown(ctx)) })
	return subscription
}

// The first URL with a scheme in docs/clients.md, adapted to this suite's server.
func pageURL(scheme string) string {
	page := string(must(os.ReadFile(os.Getenv("PAGE"))))
	url := regexp.MustCompile(`"(` + scheme + `://.*?)"`).FindStringSubmatch(page)[1]
	return strings.Replace(url, "127.0.0.1:9324", address, 1)
}

// Receives a message, which must equal `sent`.
func expect(t *testing.T, subscription *pubsub.Subscription, sent *pubsub.Message) *pubsub.Message {
	t.Helper()
	received := must(subscription.Receive(ctx))
	if string(received.Body) != string(sent.Body) || !maps.Equal(received.Metadata, sent.Metadata) {
		t.Fatalf("sent %q %v, received %q %v", sent.Body, sent.Metadata, received.Body, received.Metadata)
	}
	return received
}

// Acknowledgements are sent in the background.
func waitUntilEmpty(t *testing.T, name string) {
	t.Helper()
	for range 600 {
		counts := attributesOf(name)
		if counts["ApproximateNumberOfMessages"] == "0" && counts["ApproximateNumberOfMessagesNotVisible"] == "0" {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	t.Fatalf("%s still has messages", name)
}

// The Go CDK escapes the metadata, and encodes this body in base64.
func binaryMessage() *pubsub.Message {
	return &pubsub.Message{Body: []byte{0, 1, 0xff}, Metadata: map[string]string{"sent by": "飛脚 & co"}}
}

func TestAckDeletesTheMessage(t *testing.T) {
	url := createQueue("acked", nil)
	check(openTopic(t, url).Send(ctx, binaryMessage()))
	expect(t, openSubscription(t, url), binaryMessage()).Ack()
	waitUntilEmpty(t, "acked")
}

func TestNackRedeliversUntilTheMessageIsADeadLetter(t *testing.T) {
	failed := createQueue("nacked-failed", nil)
	policy := fmt.Sprintf(`{"deadLetterTargetArn":%q,"maxReceiveCount":2}`, attributesOf("nacked-failed")["QueueArn"])
	// Longer than the suite may run, so that only a nack can cause the redelivery.
	url := createQueue("nacked", map[string]string{"RedrivePolicy": policy, "VisibilityTimeout": "3600"})
	check(openTopic(t, url).Send(ctx, binaryMessage()))

	subscription := openSubscription(t, url)
	expect(t, subscription, binaryMessage()).Nack()
	expect(t, subscription, binaryMessage()).Nack()

	// The next receive moves the message, and returns nothing.
	polling, cancel := context.WithCancel(ctx)
	defer cancel()
	go subscription.Receive(polling)
	expect(t, openSubscription(t, failed), binaryMessage()).Ack()
	waitUntilEmpty(t, "nacked")
}

func TestFifoQueueKeepsTheOrderAndDropsDuplicates(t *testing.T) {
	url := createQueue("ordered.fifo", map[string]string{"FifoQueue": "true"})
	step := func(id string) *pubsub.Message {
		return &pubsub.Message{Body: []byte(id), Metadata: map[string]string{
			awssnssqs.MetadataKeyMessageGroupID: "group", awssnssqs.MetadataKeyDeduplicationID: id,
		}}
	}
	topic, subscription := openTopic(t, url), openSubscription(t, url)
	for _, id := range []string{"a", "b", "a", "c"} {
		check(topic.Send(ctx, step(id)))
	}
	for _, id := range []string{"a", "b", "c"} {
		expect(t, subscription, step(id)).Ack()
	}
	waitUntilEmpty(t, "ordered.fifo")
}

func TestTopicOfThePageReachesTwoSubscribers(t *testing.T) {
	name, protocol := "orders", "sqs"
	topic := must(topics.CreateTopic(ctx, &sns.CreateTopicInput{Name: &name})).TopicArn
	createQueue("billing", nil)
	shipping := createQueue("shipping", nil)
	for queue, raw := range map[string]string{"billing": "false", "shipping": "true"} {
		arn := attributesOf(queue)["QueueArn"]
		must(topics.Subscribe(ctx, &sns.SubscribeInput{
			TopicArn: topic, Protocol: &protocol, Endpoint: &arn, Attributes: map[string]string{"RawMessageDelivery": raw},
		}))
	}

	check(openTopic(t, pageURL("awssns")).Send(ctx, binaryMessage()))
	expect(t, openSubscription(t, pageURL("awssqs")), binaryMessage()).Ack()
	expect(t, openSubscription(t, shipping), binaryMessage()).Ack()
	waitUntilEmpty(t, "billing")
	waitUntilEmpty(t, "shipping")
}

func TestMissingQueueAndTopicAreNotFound(t *testing.T) {
	for _, url := range []string{
		"awssqs://" + address + "/000000000000/none", "awssns:///arn:aws:sns:us-east-1:000000000000:none",
	} {
		if err := openTopic(t, url).Send(ctx, binaryMessage()); gcerrors.Code(err) != gcerrors.NotFound {
			t.Errorf("%s: %v", url, err)
		}
	}
}
