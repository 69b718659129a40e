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
	bodies := []string{"panic", "a", "hang", "b", "exit", "c", "error", "fail"}
	expected := []string{"error", "exit", "fail", "hang", "panic"}
	expectDeadLetters(t, "", 1, bodies, expected, "--batch-size", "1", "--concurrency", "1", "--timeout", "2")
}

func TestPoisonMessagesDoNotBlockTheirFifoGroup(t *testing.T) {
	bodies := []string{"first", "panic", "panic", "panic", "last"}
	expectDeadLetters(t, ".fifo", 2, bodies, bodies[1:4])
}

func TestPoisonMessagesDoNotBlockAStandardQueue(t *testing.T) {
	poison := slices.Repeat([]string{"panic"}, 60)
	expectDeadLetters(t, "", 2, slices.Concat(poison, []string{"a", "b", "c"}), poison, "--concurrency", "20")
}

// Runs a worker until a queue with these bodies is empty, and compares the sorted dead letters.
func expectDeadLetters(t *testing.T, suffix string, receives int, bodies, expected []string, flags ...string) {
	ctx := context.Background()
	attributes := func(url *string) map[string]string {
		all := []types.QueueAttributeName{"All"}
		got, err := client.GetQueueAttributes(ctx, &sqs.GetQueueAttributesInput{QueueUrl: url, AttributeNames: all})
		if err != nil {
			t.Fatal(err)
		}
		return got.Attributes
	}
	settings := map[string]string{"VisibilityTimeout": "30"}
	if suffix == ".fifo" {
		settings["FifoQueue"] = "true"
	}
	dead := queue(t, suffix, settings)
	policy := `{"deadLetterTargetArn":%q,"maxReceiveCount":%d}`
	settings["RedrivePolicy"] = fmt.Sprintf(policy, attributes(dead)["QueueArn"], receives)
	url := queue(t, suffix, settings)
	binary := map[string]types.MessageAttributeValue{"b": {DataType: aws.String("Binary"), BinaryValue: []byte{0, 255}}}
	for index, body := range bodies {
		input := sqs.SendMessageInput{QueueUrl: url, MessageBody: &body, MessageAttributes: binary}
		if suffix == ".fifo" {
			input.MessageGroupId, input.MessageDeduplicationId = aws.String("a"), aws.String(fmt.Sprint(index))
		}
		if _, err := client.SendMessage(ctx, &input); err != nil {
			t.Fatal(err)
		}
	}

	common := []string{"worker", *url, "--endpoint-url", os.Getenv("HIKYAKU_ENDPOINT"), "--error-visibility-timeout", "0"}
	arguments := slices.Concat(common, flags, []string{"--", os.Args[0]})
	worker := exec.CommandContext(t.Context(), os.Getenv("HIKYAKU_BIN"), arguments...)
	worker.Stderr = os.Stderr
	if err := worker.Start(); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(40 * time.Second); ; time.Sleep(100 * time.Millisecond) {
		left, moved := attributes(url), attributes(dead)["ApproximateNumberOfMessages"]
		isEmpty := left["ApproximateNumberOfMessages"] == "0" && left["ApproximateNumberOfMessagesNotVisible"] == "0"
		if isEmpty && moved == fmt.Sprint(len(expected)) {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s dead letters, and the queue has %v", moved, left)
		}
	}
	if err := errors.Join(worker.Process.Signal(syscall.SIGTERM), worker.Wait()); err != nil {
		t.Fatal(err)
	}

	var failed []string
	for attempt := 0; attempt < len(expected) && len(failed) < len(expected); attempt++ {
		for _, message := range receive(t, dead) {
			failed = append(failed, *message.Body)
		}
	}
	slices.Sort(failed)
	if !slices.Equal(failed, expected) {
		t.Fatalf("dead letters: %v", failed)
	}
}
