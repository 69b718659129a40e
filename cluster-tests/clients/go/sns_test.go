// The SNS client of the AWS SDK for Go, version 2, against a running server. Under `dev`, a publish returns
// once its messages are in the queues.

package clients

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sns/types"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	sqstypes "github.com/aws/aws-sdk-go-v2/service/sqs/types"
)

var topics = sns.New(sns.Options{
	BaseEndpoint:     client.Options().BaseEndpoint,
	Region:           client.Options().Region,
	Credentials:      client.Options().Credentials,
	RetryMaxAttempts: 1,
})

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func topic(t *testing.T, suffix string, attributes map[string]string) *string {
	t.Helper()
	name := fmt.Sprintf("go-%d%s", time.Now().UnixNano(), suffix)
	created, err := topics.CreateTopic(t.Context(), &sns.CreateTopicInput{Name: &name, Attributes: attributes})
	check(t, err)
	return created.TopicArn
}

func subscribe(t *testing.T, arn, url *string, attributes map[string]string) {
	t.Helper()
	found, err := client.GetQueueAttributes(t.Context(), &sqs.GetQueueAttributesInput{
		QueueUrl: url, AttributeNames: []sqstypes.QueueAttributeName{"QueueArn"},
	})
	check(t, err)
	_, err = topics.Subscribe(t.Context(), &sns.SubscribeInput{
		TopicArn: arn, Protocol: aws.String("sqs"), Endpoint: aws.String(found.Attributes["QueueArn"]),
		Attributes: attributes,
	})
	check(t, err)
}

func TestAFilterSelectsTheEnvelopesOfAQueue(t *testing.T) {
	arn, url := topic(t, "", nil), queue(t, "", nil)
	subscribe(t, arn, url, map[string]string{"FilterPolicy": `{"city":["Osaka"]}`})
	for _, city := range []string{"Edo", "Osaka"} {
		_, err := topics.Publish(t.Context(), &sns.PublishInput{
			TopicArn: arn, Message: aws.String("\"飛脚\" <&> " + city),
			MessageAttributes: map[string]types.MessageAttributeValue{
				"city": {DataType: aws.String("String"), StringValue: &city},
			},
		})
		check(t, err)
	}
	received := receive(t, url)
	if len(received) != 1 {
		t.Fatalf("received %d messages", len(received))
	}
	var envelope struct {
		TopicArn, Message string
		Timestamp         time.Time
	}
	check(t, json.Unmarshal([]byte(*received[0].Body), &envelope))
	if envelope.TopicArn != *arn || envelope.Message != "\"飛脚\" <&> Osaka" || envelope.Timestamp.IsZero() {
		t.Fatalf("received %+v", envelope)
	}
}

func TestAFifoTopicDeliversABatchRawAndInOrder(t *testing.T) {
	arn := topic(t, ".fifo", map[string]string{"FifoTopic": "true", "ContentBasedDeduplication": "true"})
	url := queue(t, ".fifo", map[string]string{"FifoQueue": "true"})
	subscribe(t, arn, url, map[string]string{"RawMessageDelivery": "true"})
	sent := []string{"1", "2", "3"}
	batch := sns.PublishBatchInput{TopicArn: arn}
	for _, text := range sent {
		entry := types.PublishBatchRequestEntry{Id: &text, Message: &text, MessageGroupId: aws.String("g")}
		batch.PublishBatchRequestEntries = append(batch.PublishBatchRequestEntries, entry)
	}
	published, err := topics.PublishBatch(t.Context(), &batch)
	check(t, err)
	var received []string
	for _, message := range receive(t, url) {
		received = append(received, *message.Body)
	}
	if len(published.Successful) != len(sent) || !slices.Equal(received, sent) {
		t.Fatalf("published %+v, received %v", published, received)
	}
}

func TestAMissingTopicIsATypedError(t *testing.T) {
	missing := *topic(t, "", nil) + "-missing"
	_, err := topics.Publish(t.Context(), &sns.PublishInput{TopicArn: &missing, Message: aws.String("m")})
	if _, ok := errors.AsType[*types.NotFoundException](err); !ok {
		t.Fatalf("got %v", err)
	}
}
