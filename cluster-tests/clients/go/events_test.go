// The EventBridge and Scheduler clients of the AWS SDK for Go, version 2, against a running server.

package clients

import (
	"errors"
	"path"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/eventbridge"
	eventtypes "github.com/aws/aws-sdk-go-v2/service/eventbridge/types"
	"github.com/aws/aws-sdk-go-v2/service/scheduler"
	"github.com/aws/aws-sdk-go-v2/service/scheduler/types"
)

var (
	sharedConfig = aws.Config{
		BaseEndpoint:     client.Options().BaseEndpoint,
		Region:           client.Options().Region,
		Credentials:      client.Options().Credentials,
		RetryMaxAttempts: 1,
	}
	buses     = eventbridge.NewFromConfig(sharedConfig)
	schedules = scheduler.NewFromConfig(sharedConfig)
)

func targetArn(url *string) *string {
	return aws.String("arn:aws:sqs:" + sharedConfig.Region + ":000000000000:" + path.Base(*url))
}

func expectOnly(t *testing.T, url *string, body string) {
	t.Helper()
	received := receive(t, url)
	if len(received) != 1 {
		t.Fatalf("received %d messages", len(received))
	}
	if *received[0].Body != body {
		t.Fatalf("received %s", *received[0].Body)
	}
}

func TestAScheduleFiresAtItsStart(t *testing.T) {
	url, name, start := queue(t, "", nil), aws.String("reminder"), time.Now().Truncate(time.Second)
	_, err := schedules.CreateSchedule(t.Context(), &scheduler.CreateScheduleInput{
		Name: name, ScheduleExpression: aws.String("rate(1 day)"), StartDate: &start,
		FlexibleTimeWindow: &types.FlexibleTimeWindow{Mode: types.FlexibleTimeWindowModeOff},
		Target: &types.Target{
			Arn: targetArn(url), RoleArn: aws.String("arn:aws:iam::000000000000:role/unused"),
			Input: aws.String("飛脚 <aws.scheduler.scheduled-time>"),
		},
	})
	check(t, err)
	expectOnly(t, url, "飛脚 "+start.UTC().Format(time.RFC3339))
	found, err := schedules.GetSchedule(t.Context(), &scheduler.GetScheduleInput{Name: name})
	check(t, err)
	if !found.StartDate.Equal(start) {
		t.Fatalf("it starts at %v", found.StartDate)
	}
	_, err = schedules.DeleteSchedule(t.Context(), &scheduler.DeleteScheduleInput{Name: name})
	check(t, err)
	_, err = schedules.GetSchedule(t.Context(), &scheduler.GetScheduleInput{Name: name})
	if !errors.As(err, new(*types.ResourceNotFoundException)) {
		t.Fatalf("after its deletion: %v", err)
	}
}

func TestAnArnInThePathAndRepeatedKeysInTheQueryAreSigned(t *testing.T) {
	keys := []string{"team", "cost center/a+b", "kept"}
	request := scheduler.CreateScheduleGroupInput{Name: aws.String("tagged")}
	for _, key := range keys {
		request.Tags = append(request.Tags, types.Tag{Key: &key, Value: aws.String("7")})
	}
	group, err := schedules.CreateScheduleGroup(t.Context(), &request)
	check(t, err)
	arn := group.ScheduleGroupArn
	_, err = schedules.UntagResource(t.Context(), &scheduler.UntagResourceInput{ResourceArn: arn, TagKeys: keys[:2]})
	check(t, err)
	listed, err := schedules.ListTagsForResource(t.Context(), &scheduler.ListTagsForResourceInput{ResourceArn: arn})
	check(t, err)
	if len(listed.Tags) != 1 || *listed.Tags[0].Key != "kept" {
		t.Fatalf("%d tags, or another one", len(listed.Tags))
	}
}

func TestARuleSelectsTheEntriesOfARequest(t *testing.T) {
	url, name := queue(t, "", nil), aws.String("osaka")
	rule := eventbridge.PutRuleInput{Name: name, EventPattern: aws.String(`{"a":1}`)}
	_, err := buses.PutRule(t.Context(), &rule)
	if !errors.As(err, new(*eventtypes.InvalidEventPatternException)) {
		t.Fatalf("an invalid pattern: %v", err)
	}
	rule.EventPattern = aws.String(`{"detail":{"city":[{"prefix":"Osa"}]}}`)
	_, err = buses.PutRule(t.Context(), &rule)
	check(t, err)
	_, err = buses.PutTargets(t.Context(), &eventbridge.PutTargetsInput{
		Rule: name, Targets: []eventtypes.Target{{Id: name, Arn: targetArn(url), InputPath: aws.String("$.detail")}},
	})
	check(t, err)
	var request eventbridge.PutEventsInput
	for _, detail := range []string{`{"city":"Edo"}`, `{"city":"Osaka"}`, `{`} {
		request.Entries = append(request.Entries, eventtypes.PutEventsRequestEntry{
			Source: aws.String("shop"), DetailType: aws.String("order"), Detail: &detail, Time: aws.Time(time.Now()),
		})
	}
	response, err := buses.PutEvents(t.Context(), &request)
	check(t, err)
	if response.FailedEntryCount != 1 || aws.ToString(response.Entries[2].ErrorCode) != "MalformedDetail" {
		t.Fatalf("%d entries failed, or another one", response.FailedEntryCount)
	}
	expectOnly(t, url, `{"city":"Osaka"}`)
}
