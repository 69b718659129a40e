// Forwards its argument, or as a Lambda handler each message, to a queue and a topic; see python/pod_suite.py.
package main

import (
	"context"
	"os"

	"github.com/aws/aws-lambda-go/events"
	"github.com/aws/aws-lambda-go/lambda"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func forward(ctx context.Context, body string) {
	settings := must(config.LoadDefaultConfig(ctx))
	queues, name, topic := sqs.NewFromConfig(settings), os.Getenv("OUTPUT_QUEUE"), os.Getenv("OUTPUT_TOPIC")
	url := must(queues.GetQueueUrl(ctx, &sqs.GetQueueUrlInput{QueueName: &name})).QueueUrl
	must(queues.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: url, MessageBody: &body}))
	must(sns.NewFromConfig(settings).Publish(ctx, &sns.PublishInput{TopicArn: &topic, Message: &body}))
}

func handle(ctx context.Context, event events.SQSEvent) (response events.SQSEventResponse, err error) {
	for _, record := range event.Records {
		switch record.Body {
		case "throw":
			panic("thrown")
		case "fail":
			failure := events.SQSBatchItemFailure{ItemIdentifier: record.MessageId}
			response.BatchItemFailures = append(response.BatchItemFailures, failure)
		default:
			forward(ctx, record.Body)
		}
	}
	return response, nil
}

func main() {
	if len(os.Args) > 1 {
		forward(context.Background(), os.Args[1])
	} else {
		lambda.Start(handle)
	}
}
