// The AWS SDK for Java 1.11, which speaks the Query dialect and names some members in its own way, against a
// running server.

import com.amazonaws.client.builder.AwsClientBuilder.EndpointConfiguration;
import com.amazonaws.services.sqs.AmazonSQS;
import com.amazonaws.services.sqs.AmazonSQSClientBuilder;
import com.amazonaws.services.sqs.model.AmazonSQSException;
import com.amazonaws.services.sqs.model.CreateQueueRequest;
import com.amazonaws.services.sqs.model.DeleteMessageBatchRequestEntry;
import com.amazonaws.services.sqs.model.MessageAttributeValue;
import com.amazonaws.services.sqs.model.ReceiveMessageRequest;
import com.amazonaws.services.sqs.model.SendMessageBatchRequestEntry;
import com.amazonaws.services.sqs.model.SendMessageRequest;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;

class Old {
    static int checks = 0;

    static void is(Object expected, Object found) {
        if (!expected.equals(found)) {
            throw new AssertionError("expected " + expected + ", found " + found);
        }
        checks++;
    }

    static void largeBatches(AmazonSQS sqs, String url) {
        sqs.setQueueAttributes(url, Map.of("Hikyaku.MaximumBatchSize", "1000"));
        sqs.sendMessageBatch(url, IntStream.range(0, 1000).mapToObj(String::valueOf)
                .map(text -> new SendMessageBatchRequestEntry(text, text)).toList());
        var messages = sqs.receiveMessage(new ReceiveMessageRequest(url).withMaxNumberOfMessages(1000)).getMessages();
        var deletes = messages.stream()
                .map(message -> new DeleteMessageBatchRequestEntry(message.getBody(), message.getReceiptHandle()));
        is(1000, sqs.deleteMessageBatch(url, deletes.toList()).getSuccessful().size());
    }

    public static void main(String[] arguments) {
        AmazonSQS sqs = AmazonSQSClientBuilder.standard()
                .withEndpointConfiguration(new EndpointConfiguration(
                        System.getenv("HIKYAKU_ENDPOINT"), System.getenv("AWS_REGION")))
                .build();
        String url = sqs.createQueue(new CreateQueueRequest("old").addTagsEntry("made", "1")
                .addAttributesEntry("VisibilityTimeout", "5")).getQueueUrl();
        sqs.tagQueue(url, Map.of("team", "mail"));
        is(Map.of("made", "1", "team", "mail"), sqs.listQueueTags(url).getTags());
        sqs.untagQueue(url, List.of("made"));
        is(Map.of("team", "mail"), sqs.listQueueTags(url).getTags());

        sqs.addPermission(url, "label", List.of("111111111111"), List.of("SendMessage"));
        sqs.removePermission(url, "label");

        // The SDK itself checks the digests of bodies and attributes.
        sqs.sendMessage(new SendMessageRequest(url, "a+b & \"飛脚\"\r\n").addMessageAttributesEntry(
                "runner", new MessageAttributeValue().withDataType("String").withStringValue("Kanbei")));
        var received = sqs.receiveMessage(
                new ReceiveMessageRequest(url).withWaitTimeSeconds(5).withMessageAttributeNames("All"));
        is(1, received.getMessages().size());
        var message = received.getMessages().getFirst();
        is("a+b & \"飛脚\"\r\n", message.getBody());
        is("Kanbei", message.getMessageAttributes().get("runner").getStringValue());
        sqs.deleteMessage(url, message.getReceiptHandle());
        try {
            sqs.getQueueUrl("none");
            throw new AssertionError("there is a queue");
        } catch (AmazonSQSException error) {
            is("AWS.SimpleQueueService.NonExistentQueue", error.getErrorCode());
        }
        largeBatches(sqs, url);
        System.out.println(checks + " checks");
    }
}
