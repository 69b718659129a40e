import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Future;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Queues with their producers and running consumers. A queue is a topic of one partition, and a share group of the same name. */
final class Clients {
    record Shape(int queues, int producers, int consumers, int batch, int prefetch, int bodyBytes) {}

    /** An upper bound of what Kafka adds to a body. */
    private static final int RECORD_OVERHEAD_BYTES = 128;

    final Shape shape;
    /** Replaced only while no message is outstanding. */
    volatile Ledger ledger;

    private final Admin admin;
    private final List<String> queues;
    private final List<KafkaProducer<byte[], byte[]>> producers = new ArrayList<>();
    private final List<Thread> consumers;
    private volatile boolean closing;

    /** Returns once every consumer has its partition, and a batch of every producer has been consumed. */
    Clients(Admin admin, String nodes, Shape shape) throws Exception {
        this.admin = admin;
        this.shape = shape;
        ledger = new Ledger(shape.bodyBytes, Long.MAX_VALUE);
        queues = IntStream.range(0, shape.queues).mapToObj(number -> "benchmark-" + UUID.randomUUID()).toList();
        admin.createTopics(IntStream.range(0, shape.queues).mapToObj(this::topic).toList()).all().get();
        Generator.configure(admin, ConfigResource.Type.GROUP, queues, "share.auto.offset.reset", "earliest");
        consumers = Generator.start(shape.consumers, number -> consume(nodes, queueOf(number)));
        // A batch is one request: it fits, and waits for the flush in `send`.
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", nodes,
            "enable.metrics.push", false,
            "acks", "all",
            "linger.ms", shape.batch == 1 ? 0 : 1000,
            "batch.size", shape.batch * (shape.bodyBytes + RECORD_OVERHEAD_BYTES));
        for (int number = 0; number < shape.producers; number++) {
            producers.add(new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer()));
        }
        Generator.join(Generator.start(shape.producers, number -> send(number, System.nanoTime())));
        Generator.await("the first messages were not consumed", 50, ledger::allAcknowledged);
        Generator.await("not every consumer has a partition", 200, () -> assignedConsumers() == shape.consumers);
    }

    /** Sends a batch, and waits until all replicas have it. */
    void send(int number, long start) throws Exception {
        var producer = producers.get(number);
        var confirmations = new ArrayList<Future<?>>(shape.batch);
        int first = ledger.reserve(shape.batch);
        for (int sequence = first; sequence < first + shape.batch; sequence++) {
            confirmations.add(producer.send(new ProducerRecord<>(queueOf(number), 0, null, ledger.body(sequence, start))));
        }
        if (shape.batch > 1) {
            producer.flush();
        }
        for (var confirmation : confirmations) {
            confirmation.get();
        }
        ledger.confirmed(start);
    }

    void close() throws Exception {
        closing = true;
        producers.forEach(KafkaProducer::close);
        Generator.join(consumers);
        admin.deleteTopics(queues).all().get();
    }

    /** Each fetch also acknowledges the messages of the one before, which saves a request. */
    private void consume(String nodes, String queue) {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", nodes,
            "enable.metrics.push", false,
            "group.id", queue,
            "max.poll.records", shape.prefetch);
        try (var consumer = new KafkaShareConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.setAcknowledgementCommitCallback((offsets, error) -> {
                if (error != null) {
                    Generator.fail(error);
                }
                offsets.values().forEach(ofPartition -> ledger.acknowledged(ofPartition.size()));
            });
            consumer.subscribe(List.of(queue));
            while (!closing) {
                for (var record : consumer.poll(Duration.ofMillis(200))) {
                    ledger.received(record.value());
                }
            }
        }
    }

    /** Leaders are balanced, and the same in every run: a node that has only followed has not compiled a leader's code. */
    private NewTopic topic(int number) {
        return new NewTopic(queues.get(number), Map.of(0, List.of(number % 3, (number + 1) % 3, (number + 2) % 3)));
    }

    private long assignedConsumers() throws Exception {
        return admin.describeShareGroups(queues).all().get().values().stream()
            .flatMap(group -> group.members().stream())
            .filter(member -> !member.assignment().topicPartitions().isEmpty())
            .count();
    }

    private String queueOf(int client) {
        return queues.get(client % queues.size());
    }
}
