// The AWS SDK for Java, version 2 (SQS and SNS), and Amazon's JMS library over it, against a running server.

import com.amazon.sqs.javamessaging.ProviderConfiguration;
import com.amazon.sqs.javamessaging.SQSConnectionFactory;
import com.amazon.sqs.javamessaging.SQSSession;
import jakarta.jms.Message;
import jakarta.jms.TextMessage;
import java.net.URI;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import software.amazon.awssdk.core.SdkBytes;
import software.amazon.awssdk.http.urlconnection.UrlConnectionHttpClient;
import software.amazon.awssdk.protocols.jsoncore.JsonNode;
import software.amazon.awssdk.regions.Region;
import software.amazon.awssdk.services.sns.SnsClient;
import software.amazon.awssdk.services.sns.model.NotFoundException;
import software.amazon.awssdk.services.sns.model.PublishBatchRequestEntry;
import software.amazon.awssdk.services.sqs.SqsClient;
import software.amazon.awssdk.services.sqs.model.DeleteMessageBatchRequestEntry;
import software.amazon.awssdk.services.sqs.model.MessageAttributeValue;
import software.amazon.awssdk.services.sqs.model.QueueAttributeName;
import software.amazon.awssdk.services.sqs.model.QueueDoesNotExistException;
import software.amazon.awssdk.services.sqs.model.SendMessageBatchRequestEntry;
import software.amazon.awssdk.services.sqs.model.SqsException;

class Current {
    static final SqsClient SQS = SqsClient.builder()
            .endpointOverride(URI.create(System.getenv("HIKYAKU_ENDPOINT")))
            .region(Region.of(System.getenv("AWS_REGION")))
            .httpClient(UrlConnectionHttpClient.create())
            .build();

    static final SnsClient SNS = SnsClient.builder()
            .endpointOverride(URI.create(System.getenv("HIKYAKU_ENDPOINT")))
            .region(Region.of(System.getenv("AWS_REGION")))
            .httpClient(UrlConnectionHttpClient.create())
            .build();

    static int checks = 0;

    static void is(Object expected, Object found) {
        if (!expected.equals(found)) {
            throw new AssertionError("expected " + expected + ", found " + found);
        }
        checks++;
    }

    static String queue(String name, Map<QueueAttributeName, String> attributes) {
        return SQS.createQueue(it -> it.queueName(name).attributes(attributes).tags(Map.of("team", "mail")))
                .queueUrl();
    }

    // The SDK itself checks the digests of bodies and attributes.
    static void messages() {
        String url = queue("java", Map.of());
        var attributes = Map.of(
                "n", MessageAttributeValue.builder().dataType("Number").stringValue("1e3").build(),
                "b", MessageAttributeValue.builder().dataType("Binary")
                        .binaryValue(SdkBytes.fromByteArray(new byte[] {0, 1, -1})).build());
        SQS.sendMessage(it -> it.queueUrl(url).messageBody("\"飛脚\"\r\n").messageAttributes(attributes));
        var received = SQS.receiveMessage(
                it -> it.queueUrl(url).waitTimeSeconds(5).messageAttributeNames("All")).messages();
        is(1, received.size());
        is("\"飛脚\"\r\n", received.getFirst().body());
        is("1000", received.getFirst().messageAttributes().get("n").stringValue());
        SQS.deleteMessage(it -> it.queueUrl(url).receiptHandle(received.getFirst().receiptHandle()));
        try {
            SQS.getQueueUrl(it -> it.queueName("none"));
            throw new AssertionError("there is a queue");
        } catch (QueueDoesNotExistException error) {
            is("AWS.SimpleQueueService.NonExistentQueue", error.awsErrorDetails().errorCode());
        }
    }

    static void groups() {
        String url = queue("java.fifo", Map.of(
                QueueAttributeName.FIFO_QUEUE, "true", QueueAttributeName.CONTENT_BASED_DEDUPLICATION, "true"));
        List<String> bodies = IntStream.range(0, 10).mapToObj(Integer::toString).toList();
        var entries = bodies.stream().map(it -> SendMessageBatchRequestEntry.builder()
                .id(it).messageBody(it).messageGroupId("g").build()).toList();
        is(10, SQS.sendMessageBatch(it -> it.queueUrl(url).entries(entries)).successful().size());
        var received = SQS.receiveMessage(it -> it.queueUrl(url).maxNumberOfMessages(10).waitTimeSeconds(5));
        is(bodies, received.messages().stream().map(it -> it.body()).toList());
    }

    static void jms() throws Exception {
        queue("jms", Map.of());
        var connection = new SQSConnectionFactory(new ProviderConfiguration(), SQS).createConnection();
        var session = connection.createSession(false, SQSSession.UNORDERED_ACKNOWLEDGE);
        var queue = session.createQueue("jms");
        TextMessage letter = session.createTextMessage("from Edo to Osaka");
        letter.setStringProperty("runner", "Kanbei");
        letter.setIntProperty("days", 6);
        session.createProducer(queue).send(letter);
        connection.start();
        var consumer = session.createConsumer(queue);
        Message received = consumer.receive(10_000);
        is("from Edo to Osaka", ((TextMessage) received).getText());
        is("Kanbei", received.getStringProperty("runner"));
        is(6, received.getIntProperty("days"));
        received.acknowledge();
        connection.close();
    }

    static void subscribe(String topic, String url, Map<String, String> attributes) {
        String arn = SQS.getQueueAttributes(it -> it.queueUrl(url).attributeNames(QueueAttributeName.QUEUE_ARN))
                .attributes().get(QueueAttributeName.QUEUE_ARN);
        SNS.subscribe(it -> it.topicArn(topic).protocol("sqs").endpoint(arn).attributes(attributes));
    }

    // Under `dev`, a publish returns once its messages are in the queues.
    static List<String> bodies(String url) {
        var received = SQS.receiveMessage(it -> it.queueUrl(url).maxNumberOfMessages(10).waitTimeSeconds(10));
        return received.messages().stream().map(it -> it.body()).toList();
    }

    static void topics() {
        String topic = SNS.createTopic(it -> it.name("java")).topicArn();
        String url = queue("subscriber", Map.of());
        subscribe(topic, url, Map.of("FilterPolicyScope", "MessageBody", "FilterPolicy", "{\"city\":[\"大坂\"]}"));
        SNS.publish(it -> it.topicArn(topic).message("{\"city\":\"江戸\"}"));
        String id = SNS.publish(it -> it.topicArn(topic).message("{\"city\":\"大坂\"}")).messageId();
        List<String> received = bodies(url);
        is(1, received.size());
        var envelope = JsonNode.parser().parse(received.getFirst()).asObject();
        is(id, envelope.get("MessageId").asString());
        is("{\"city\":\"大坂\"}", envelope.get("Message").asString());
        SNS.deleteTopic(it -> it.topicArn(topic));
        try {
            SNS.getTopicAttributes(it -> it.topicArn(topic));
            throw new AssertionError("the topic still exists");
        } catch (NotFoundException error) {
            is(404, error.statusCode());
        }
    }

    static void fifoTopics() {
        var attributes = Map.of("FifoTopic", "true", "ContentBasedDeduplication", "true");
        String topic = SNS.createTopic(it -> it.name("java.fifo").attributes(attributes)).topicArn();
        String url = queue("subscriber.fifo", Map.of(QueueAttributeName.FIFO_QUEUE, "true"));
        subscribe(topic, url, Map.of("RawMessageDelivery", "true"));
        List<String> sent = IntStream.range(0, 10).mapToObj(Integer::toString).toList();
        var entries = sent.stream().map(it -> PublishBatchRequestEntry.builder()
                .id(it).message(it).messageGroupId("g").build()).toList();
        is(10, SNS.publishBatch(it -> it.topicArn(topic).publishBatchRequestEntries(entries)).successful().size());
        is(sent, bodies(url));
    }

    static Map<String, MessageAttributeValue> number(String name, String value) {
        return Map.of(name, MessageAttributeValue.builder().dataType("Number").stringValue(value).build());
    }

    static void rejected(String name, Runnable request) {
        try {
            request.run();
            throw new AssertionError("a bad " + name + " was accepted");
        } catch (SqsException error) {
            is(true, error.awsErrorDetails().errorMessage().contains(name));
        }
    }

    static void options() {
        String dead = queue("expired", Map.of());
        var options = Map.of(
                "Hikyaku.Priorities", "true",
                "Hikyaku.OnExpiry", "DeadLetter",
                "Hikyaku.MaximumDelaySeconds", "31622400",
                "Hikyaku.Backoff", "{\"minSeconds\":600,\"maxSeconds\":900}",
                "Hikyaku.HistorySeconds", "3600",
                "RedrivePolicy",
                "{\"deadLetterTargetArn\":\"arn:aws:sqs:us-east-1:000000000000:expired\",\"maxReceiveCount\":3}");
        String url = SQS.createQueue(it -> it.queueName("options").attributesWithStrings(options)).queueUrl();
        is(options, SQS.getQueueAttributes(it -> it.queueUrl(url).attributeNamesWithStrings(options.keySet()))
                .attributesAsStrings());

        var ttl = number("Hikyaku.TtlSeconds", "1");
        SQS.sendMessage(it -> it.queueUrl(url).messageBody("expires").messageAttributes(ttl));
        var letter = SQS.receiveMessage(it -> it.queueUrl(dead).waitTimeSeconds(20).messageAttributeNames("All")
                .messageSystemAttributeNamesWithStrings("Hikyaku.DeadLetterReason")).messages().getFirst();
        is(ttl, letter.messageAttributes());
        is(Map.of("Hikyaku.DeadLetterReason", "Expired"), letter.attributesAsStrings());

        var priority = number("Hikyaku.Priority", "3");
        SQS.sendMessage(it -> it.queueUrl(url).messageBody("in a year").delaySeconds(31_622_400));
        SQS.sendMessage(it -> it.queueUrl(url).messageBody("routine"));
        SQS.sendMessage(it -> it.queueUrl(url).messageBody("urgent").messageAttributes(priority));
        var urgent = SQS.receiveMessage(it -> it.queueUrl(url).visibilityTimeout(0).messageAttributeNames("All"));
        is(priority, urgent.messages().getFirst().messageAttributes());
        // The urgent one waits out its backoff.
        is(List.of("routine"), bodies(url));

        rejected("Hikyaku.Priority", () -> SQS.sendMessage(
                it -> it.queueUrl(url).messageBody("m").messageAttributes(number("Hikyaku.Priority", "4"))));
        rejected("Hikyaku.Backoff", () -> SQS.setQueueAttributes(
                it -> it.queueUrl(url).attributesWithStrings(Map.of("Hikyaku.Backoff", "900"))));
    }

    static void fifoOptions() {
        var options = Map.of(
                "FifoQueue", "true", "ContentBasedDeduplication", "true", "Hikyaku.MaximumDelaySeconds", "60");
        String url = SQS.createQueue(it -> it.queueName("options.fifo").attributesWithStrings(options)).queueUrl();
        SQS.sendMessage(it -> it.queueUrl(url).messageBody("later").messageGroupId("g").delaySeconds(60));
        SQS.sendMessage(it -> it.queueUrl(url).messageBody("now").messageGroupId("g"));
        is(List.of("now"), bodies(url));
    }

    static void largeBatches() {
        var options = Map.of("Hikyaku.MaximumBatchSize", "1000");
        String url = SQS.createQueue(request -> request.queueName("large").attributesWithStrings(options)).queueUrl();
        var sends = IntStream.range(0, 1000).mapToObj(String::valueOf)
                .map(text -> SendMessageBatchRequestEntry.builder().id(text).messageBody(text).build()).toList();
        SQS.sendMessageBatch(request -> request.queueUrl(url).entries(sends));
        var messages = SQS.receiveMessage(request -> request.queueUrl(url).maxNumberOfMessages(1000)).messages();
        var deletes = messages.stream().map(message -> DeleteMessageBatchRequestEntry.builder()
                .id(message.body()).receiptHandle(message.receiptHandle()).build()).toList();
        is(1000, SQS.deleteMessageBatch(request -> request.queueUrl(url).entries(deletes)).successful().size());
    }

    static void limit(String name, String value, int allowed) {
        var options = Map.of("Hikyaku." + name, value);
        String url = SQS.createQueue(request -> request.queueName(name).attributesWithStrings(options)).queueUrl();
        for (String group : List.of("a", "a", "b")) {
            SQS.sendMessage(request -> request.queueUrl(url).messageBody(group).messageGroupId(group));
        }
        is(allowed, bodies(url).size());
        var held = SQS.getQueueAttributes(request -> request.queueUrl(url).attributeNamesWithStrings("Hikyaku.HeldMessages"));
        is(Map.of("Hikyaku.HeldMessages", String.valueOf(3 - allowed)), held.attributesAsStrings());
    }

    static void flowControl() {
        limit("MaxInFlight", "1", 1);
        limit("MaxInFlightPerGroup", "1", 2);
        limit("Rate", "1/3600", 1);
        limit("RatePerGroup", "1/3600", 2);
        var tags = Map.of("Hikyaku.DeduplicationSeconds", "3600");
        String url = SQS.createQueue(request -> request.queueName("deduplicated").tags(tags)).queueUrl();
        for (String body : List.of("first", "second")) {
            SQS.sendMessage(request -> request.queueUrl(url).messageBody(body).messageDeduplicationId("d"));
        }
        is(List.of("first"), bodies(url));
    }

    public static void main(String[] arguments) throws Exception {
        messages();
        groups();
        jms();
        topics();
        fifoTopics();
        options();
        fifoOptions();
        largeBatches();
        flowControl();
        System.out.println(checks + " checks");
    }
}
