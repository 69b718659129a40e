// A handler built with aws-lambda-go under `hikyaku worker`. The test binary is also the handler.

package clients

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-lambda-go/events"
	"github.com/aws/aws-lambda-go/lambda"
	"github.com/aws/aws-lambda-go/lambdacontext"
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
)

func TestMain(m *testing.M) {
	if os.Getenv("AWS_LAMBDA_RUNTIME_API") != "" {
		lambda.Start(handle)
	}
	m.Run()
}

// Does what the message bodies say.
func handle(ctx context.Context, event events.SQSEvent) (response events.SQSEventResponse, err error) {
	invocation, _ := lambdacontext.FromContext(ctx)
	if ctx.Err() != nil || invocation.AwsRequestID == "" {
		return response, errors.New("incomplete context")
	}
	for _, record := range event.Records {
		if !slices.Equal(record.MessageAttributes["b"].BinaryValue, []byte{0, 255}) {
			return response, errors.New("wrong attribute")
		}
		switch record.Body {
		case "error":
			return response, errors.New("returned")
		case "panic":
			panic("thrown")
		case "hang":
			time.Sleep(time.Minute)
		case "exit":
			os.Exit(1)
		case "fail":
			failure := events.SQSBatchItemFailure{ItemIdentifier: record.MessageId}
			response.BatchItemFailures = append(response.BatchItemFailures, failure)
		}
	}
	return response, nil
}

func TestOnlyTheMessagesThatALambdaHandlerFailsOnBecomeDeadLetters(t *testing.T) {
	ctx := context.Background()
	attributes := func(url *string) map[string]string {
		all := []types.QueueAttributeName{"All"}
		got, err := client.GetQueueAttributes(ctx, &sqs.GetQueueAttributesInput{QueueUrl: url, AttributeNames: all})
		if err != nil {
			t.Fatal(err)
		}
		return got.Attributes
	}
	dead := queue(t, "", nil)
	policy := fmt.Sprintf(`{"deadLetterTargetArn":%q,"maxReceiveCount":1}`, attributes(dead)["QueueArn"])
	url := queue(t, "", map[string]string{"RedrivePolicy": policy})
	binary := map[string]types.MessageAttributeValue{"b": {DataType: aws.String("Binary"), BinaryValue: []byte{0, 255}}}
	for _, body := range []string{"panic", "a", "hang", "b", "exit", "c", "error", "fail"} {
		input := sqs.SendMessageInput{QueueUrl: url, MessageBody: &body, MessageAttributes: binary}
		if _, err := client.SendMessage(ctx, &input); err != nil {
			t.Fatal(err)
		}
	}

	worker := exec.CommandContext(t.Context(), os.Getenv("HIKYAKU_BIN"), "worker", *url,
		"--endpoint-url", os.Getenv("HIKYAKU_ENDPOINT"), "--batch-size", "1", "--concurrency", "1",
		"--timeout", "2", "--error-visibility-timeout", "0", "--", os.Args[0])
	worker.Stderr = os.Stderr
	if err := worker.Start(); err != nil {
		t.Fatal(err)
	}
	var failed []string
	for deadline := time.Now().Add(40 * time.Second); len(failed) < 5 && time.Now().Before(deadline); {
		for _, message := range receive(t, dead) {
			failed = append(failed, *message.Body)
		}
	}
	if err := errors.Join(worker.Process.Signal(syscall.SIGTERM), worker.Wait()); err != nil {
		t.Fatal(err)
	}

	slices.Sort(failed)
	if !slices.Equal(failed, []string{"error", "exit", "fail", "hang", "panic"}) {
		t.Fatalf("dead letters: %v", failed)
	}
	left := attributes(url)
	if left["ApproximateNumberOfMessages"] != "0" || left["ApproximateNumberOfMessagesNotVisible"] != "0" {
		t.Fatalf("the queue is not empty: %v", left)
	}
}
