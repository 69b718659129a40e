// The AWS SDK for Go, version 2, against a running server. It checks the MD5 of every body that it sends
// and receives by itself.

package clients

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go"
)

var client = sqs.New(sqs.Options{
	BaseEndpoint: aws.String(os.Getenv("HIKYAKU_ENDPOINT")),
	Region:       os.Getenv("AWS_REGION"),
	Credentials: credentials.NewStaticCredentialsProvider(
		os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY"), ""),
	// An error is what the server said the first time.
	RetryMaxAttempts: 1,
})

func queue(t *testing.T, suffix string, attributes map[string]string) *string {
	t.Helper()
	name := fmt.Sprintf("go-%d%s", time.Now().UnixNano(), suffix)
	made, err := client.CreateQueue(context.Background(), &sqs.CreateQueueInput{
		QueueName: &name, Attributes: attributes, Tags: map[string]string{"team": "mail"},
	})
	if err != nil {
		t.Fatal(err)
	}
	return made.QueueUrl
}

func receive(t *testing.T, queue *string) []types.Message {
	t.Helper()
	received, err := client.ReceiveMessage(context.Background(), &sqs.ReceiveMessageInput{
		QueueUrl: queue, MaxNumberOfMessages: 10, WaitTimeSeconds: 5, MessageAttributeNames: []string{"All"},
	})
	if err != nil {
		t.Fatal(err)
	}
	return received.Messages
}

func TestAMessageComesBackAsItWasSent(t *testing.T) {
	url := queue(t, "", nil)
	// More than a mebibyte once it is escaped.
	body := strings.Repeat("\"飛脚\"\n", 100_000)
	attributes := map[string]types.MessageAttributeValue{
		"n": {DataType: aws.String("Number.int"), StringValue: aws.String("7")},
		"b": {DataType: aws.String("Binary"), BinaryValue: []byte{0, 1, 255}},
	}
	sent, err := client.SendMessage(context.Background(), &sqs.SendMessageInput{
		QueueUrl: url, MessageBody: &body, MessageAttributes: attributes,
	})
	if err != nil {
		t.Fatal(err)
	}
	messages := receive(t, url)
	if len(messages) != 1 || *messages[0].MessageId != *sent.MessageId || *messages[0].Body != body {
		t.Fatalf("%d messages, or another one", len(messages))
	}
	if value := messages[0].MessageAttributes["b"].BinaryValue; string(value) != "\x00\x01\xff" {
		t.Fatalf("another binary: %v", value)
	}
	_, err = client.DeleteMessage(context.Background(), &sqs.DeleteMessageInput{
		QueueUrl: url, ReceiptHandle: messages[0].ReceiptHandle,
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestAMessageGroupKeepsItsOrder(t *testing.T) {
	url := queue(t, ".fifo", map[string]string{"FifoQueue": "true", "ContentBasedDeduplication": "true"})
	var entries []types.SendMessageBatchRequestEntry
	for number := range 10 {
		text := fmt.Sprint(number)
		entries = append(entries, types.SendMessageBatchRequestEntry{
			Id: &text, MessageBody: &text, MessageGroupId: aws.String("g"),
		})
	}
	sent, err := client.SendMessageBatch(context.Background(), &sqs.SendMessageBatchInput{
		QueueUrl: url, Entries: entries,
	})
	if err != nil || len(sent.Failed) > 0 {
		t.Fatal(err, sent)
	}
	for number, message := range receive(t, url) {
		if *message.Body != fmt.Sprint(number) {
			t.Fatalf("%s in place of %d", *message.Body, number)
		}
	}
}

func TestAThousandMessagesTakeOneRequestOfEachAction(t *testing.T) {
	url := queue(t, "", map[string]string{"Hikyaku.MaximumBatchSize": "1000"})
	sends := sqs.SendMessageBatchInput{QueueUrl: url}
	for number := range 1000 {
		text := fmt.Sprint(number)
		sends.Entries = append(sends.Entries, types.SendMessageBatchRequestEntry{Id: &text, MessageBody: &text})
	}
	if _, err := client.SendMessageBatch(context.Background(), &sends); err != nil {
		t.Fatal(err)
	}
	received, err := client.ReceiveMessage(context.Background(), &sqs.ReceiveMessageInput{
		QueueUrl: url, MaxNumberOfMessages: 1000,
	})
	if err != nil {
		t.Fatal(err)
	}
	deletes := sqs.DeleteMessageBatchInput{QueueUrl: url}
	for _, message := range received.Messages {
		deletes.Entries = append(deletes.Entries, types.DeleteMessageBatchRequestEntry{
			Id: message.Body, ReceiptHandle: message.ReceiptHandle,
		})
	}
	deleted, err := client.DeleteMessageBatch(context.Background(), &deletes)
	if err != nil || len(deleted.Successful) != 1000 {
		t.Fatal(err, deleted)
	}
}

func TestErrorsHaveTheirTypes(t *testing.T) {
	_, err := client.GetQueueUrl(context.Background(), &sqs.GetQueueUrlInput{QueueName: aws.String("none")})
	if _, ok := errors.AsType[*types.QueueDoesNotExist](err); !ok {
		t.Fatal(err)
	}
	_, err = client.DeleteMessage(context.Background(), &sqs.DeleteMessageInput{
		QueueUrl: queue(t, "", nil), ReceiptHandle: aws.String("garbage"),
	})
	var invalid *types.ReceiptHandleIsInvalid
	if !errors.As(err, &invalid) || invalid.ErrorMessage() != `The input receipt handle "garbage" is not a valid receipt handle.` {
		t.Fatal(err)
	}
}

func TestABodyThatIsTooLargeIsAnswered(t *testing.T) {
	body := strings.Repeat("x", 20<<20)
	url := queue(t, "", nil)
	_, err := client.SendMessage(context.Background(), &sqs.SendMessageInput{QueueUrl: url, MessageBody: &body})
	var refused smithy.APIError
	if !errors.As(err, &refused) || !strings.Contains(err.Error(), "StatusCode: 413") {
		t.Fatal(err)
	}
	if messages := receive(t, url); len(messages) != 0 {
		t.Fatal(messages)
	}
}
