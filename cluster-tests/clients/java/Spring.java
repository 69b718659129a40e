// Spring Cloud AWS against a running server, auto-configured from only the properties in docs/clients.md.

import io.awspring.cloud.sns.core.SnsTemplate;
import io.awspring.cloud.sqs.annotation.SnsNotificationMessage;
import io.awspring.cloud.sqs.annotation.SqsListener;
import io.awspring.cloud.sqs.listener.SqsHeaders.MessageSystemAttributes;
import io.awspring.cloud.sqs.listener.Visibility;
import io.awspring.cloud.sqs.operations.SqsTemplate;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.messaging.support.MessageBuilder;
import software.amazon.awssdk.services.sns.SnsClient;
import software.amazon.awssdk.services.sqs.SqsAsyncClient;
import software.amazon.awssdk.services.sqs.model.QueueAttributeName;

@SpringBootConfiguration(proxyBeanMethods = false)
@EnableAutoConfiguration
public class Spring {
    public record Order(int number, String item) {}

    static final Order ORDER = new Order(1, "\"飛脚\"");
    static final List<Order> TEN_ORDERS = IntStream.range(0, 10).mapToObj(it -> new Order(it, "tea")).toList();
    static int checks = 0;

    // What the listeners received. Each check takes all that it caused.
    final BlockingQueue<Object> received = new LinkedBlockingQueue<>();
    final SqsTemplate queues;
    final SnsTemplate topics;
    final SqsAsyncClient sqs;
    final SnsClient sns;

    Spring(SqsTemplate queues, SnsTemplate topics, SqsAsyncClient sqs, SnsClient sns) {
        this.queues = queues;
        this.topics = topics;
        this.sqs = sqs;
        this.sns = sns;
    }

    // No queue exists at the start: the listeners and the template create them.
    @SqsListener("standard")
    void onOrder(Order order, @Header("team") String team) {
        received.add(List.of(order, team));
    }

    @SqsListener("ordered.fifo")
    void onOrderInSequence(Order order) {
        received.add(order);
    }

    @SqsListener("batches")
    void onBatch(List<Order> orders) {
        received.addAll(orders);
    }

    @SqsListener("failing")
    void onOrderThatFails(
            Order order,
            @Header(MessageSystemAttributes.SQS_APPROXIMATE_RECEIVE_COUNT) String receiveCount,
            Visibility visibility) {
        received.add("attempt " + receiveCount);
        visibility.changeTo(0);
        throw new IllegalStateException("this listener always fails");
    }

    @SqsListener("failed")
    void onDeadLetter(Order order) {
        received.add(order);
    }

    @SqsListener("subscribed")
    void onNotification(@SnsNotificationMessage Order order) {
        received.add(order);
    }

    static void is(Object expected, Object found) {
        if (!expected.equals(found)) {
            throw new AssertionError("expected " + expected + ", found " + found);
        }
        checks++;
    }

    List<Object> take(int count) throws InterruptedException {
        var taken = new ArrayList<>();
        while (taken.size() < count) {
            Object next = received.poll(60, TimeUnit.SECONDS);
            if (next == null) {
                throw new AssertionError("expected " + count + " messages, found " + taken);
            }
            taken.add(next);
        }
        return taken;
    }

    String url(String queue) {
        return sqs.getQueueUrl(it -> it.queueName(queue)).join().queueUrl();
    }

    Map<String, String> attributes(String queue) {
        return sqs.getQueueAttributes(it -> it.queueUrl(url(queue)).attributeNames(QueueAttributeName.ALL))
                .join().attributesAsStrings();
    }

    // Listeners acknowledge in the background.
    void waitUntilEmpty(String queue) throws InterruptedException {
        for (int attempt = 0; attempt < 600; attempt++) {
            var counts = attributes(queue);
            if (counts.get("ApproximateNumberOfMessages").equals("0")
                    && counts.get("ApproximateNumberOfMessagesNotVisible").equals("0")) {
                checks++;
                return;
            }
            Thread.sleep(100);
        }
        throw new AssertionError(queue + " still has messages");
    }

    void templateSendsAndReceives() throws InterruptedException {
        queues.send("polled", ORDER);
        var message = queues.receive(it -> it.queue("polled").pollTimeout(Duration.ofSeconds(20)), Order.class);
        is(ORDER, message.orElseThrow().getPayload());
        waitUntilEmpty("polled");
    }

    void listenerReceivesPayloadAndHeader() throws InterruptedException {
        queues.send(it -> it.queue("standard").payload(ORDER).header("team", "mail"));
        is(List.of(List.of(ORDER, "mail")), take(1));
        waitUntilEmpty("standard");
    }

    void fifoListenerKeepsTheOrderWithoutDuplicates() throws InterruptedException {
        for (Order order : TEN_ORDERS) {
            for (int copy = 0; copy < 2; copy++) {
                queues.send(it -> it.queue("ordered.fifo").payload(order)
                        .messageGroupId("group").messageDeduplicationId("order-" + order.number()));
            }
        }
        is(TEN_ORDERS, take(10));
        waitUntilEmpty("ordered.fifo");
    }

    void batchListenerReceivesABatch() throws InterruptedException {
        var messages = TEN_ORDERS.stream().map(it -> MessageBuilder.withPayload(it).build()).toList();
        is(10, queues.sendMany("batches", messages).successful().size());
        is(Set.copyOf(TEN_ORDERS), Set.copyOf(take(10)));
        waitUntilEmpty("batches");
    }

    void failingListenerIsRetriedUntilTheMessageIsADeadLetter() throws InterruptedException {
        String policy = "{\"deadLetterTargetArn\":\"%s\",\"maxReceiveCount\":2}"
                .formatted(attributes("failed").get("QueueArn"));
        sqs.setQueueAttributes(it -> it.queueUrl(url("failing")).attributesWithStrings(Map.of("RedrivePolicy", policy)))
                .join();
        queues.send("failing", ORDER);
        is(List.of("attempt 1", "attempt 2", ORDER), take(3));
        waitUntilEmpty("failing");
        waitUntilEmpty("failed");
    }

    void notificationReachesASubscribedQueue() throws InterruptedException {
        String topic = sns.createTopic(it -> it.name("orders")).topicArn();
        sns.subscribe(it -> it.topicArn(topic).protocol("sqs").endpoint(attributes("subscribed").get("QueueArn")));
        topics.sendNotification("orders", ORDER, "ordered");
        is(List.of(ORDER), take(1));
        waitUntilEmpty("subscribed");
    }

    // The page's properties, adapted to this suite's server and key.
    static String[] properties(Path page) throws Exception {
        return Files.readString(page).split("```properties\n")[1].split("```")[0]
                .replace("http://127.0.0.1:9324", System.getenv("HIKYAKU_ENDPOINT"))
                .replace("access-key=any", "access-key=" + System.getenv("AWS_ACCESS_KEY_ID"))
                .replace("secret-key=any", "secret-key=" + System.getenv("AWS_SECRET_ACCESS_KEY"))
                .split("\n");
    }

    public static void main(String[] arguments) throws Exception {
        // Java compiles this file into a class loader of its own, where Spring would not look.
        Thread.currentThread().setContextClassLoader(Spring.class.getClassLoader());
        String[] properties = properties(Path.of(System.getenv("PAGE")));
        // Without an endpoint, a client would send its requests to AWS.
        for (String service : List.of("sqs", "sns")) {
            String endpoint = "spring.cloud.aws." + service + ".endpoint=" + System.getenv("HIKYAKU_ENDPOINT");
            is(true, List.of(properties).contains(endpoint));
        }
        try (var context = new SpringApplicationBuilder(Spring.class).properties(properties).run()) {
            var application = context.getBean(Spring.class);
            application.templateSendsAndReceives();
            application.listenerReceivesPayloadAndHeader();
            application.fifoListenerKeepsTheOrderWithoutDuplicates();
            application.batchListenerReceivesABatch();
            application.failingListenerIsRetriedUntilTheMessageIsADeadLetter();
            application.notificationReachesASubscribedQueue();
            is(List.of(), List.copyOf(application.received));
        }
        System.out.println(checks + " checks");
    }
}
