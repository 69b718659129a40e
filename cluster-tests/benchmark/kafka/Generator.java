import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.common.config.ConfigResource;

/**
 * The counterpart of `hikyaku bench` for Kafka share groups, with the same flags, progress notes and report fields.
 *
 * <p>One process serves all runs, so that its JVM stays warm. Its argument lists the brokers. It reads commands from
 * standard input, and prints `done` after each: `run FLAG...`, `close` to delete the queues, and `set KEY VALUE` to
 * configure all brokers. It exits if a call fails, or if a confirmed message is lost, altered or left unacknowledged.
 */
final class Generator {
    interface Task {
        void run(int number) throws Exception;
    }

    private static final long SECOND = 1_000_000_000;
    private static final long TIMEOUT = 120 * SECOND;

    private final String nodes;
    private final Admin admin;
    /** Kept between runs of the same shape, because joining a group takes seconds. */
    private Clients clients;

    private Generator(String nodes) {
        this.nodes = nodes;
        admin = Admin.create(Map.of("bootstrap.servers", nodes));
    }

    public static void main(String[] arguments) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        var generator = new Generator(arguments[0]);
        int brokers = arguments[0].split(",").length;
        await("a broker is missing", 200, () -> generator.admin.describeCluster().nodes().get().size() == brokers);
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            String[] words = input.nextLine().split(" ");
            switch (words[0]) {
                case "run" -> generator.run(words);
                case "close" -> generator.close();
                case "set" -> configure(generator.admin, ConfigResource.Type.BROKER, List.of(""), words[1], words[2]);
                default -> throw new IllegalArgumentException("unknown command " + words[0]);
            }
            System.out.println("done");
        }
        System.exit(0);
    }

    private void run(String[] words) throws Exception {
        var flags = new HashMap<String, Integer>();
        for (int i = 1; i < words.length; i += 2) {
            flags.put(words[i], Integer.valueOf(words[i + 1]));
        }
        var shape = new Clients.Shape(flags.get("--queues"), flags.get("--producers"), flags.get("--consumers"),
            flags.get("--batch"), flags.get("--prefetch"), flags.get("--body-bytes"));
        if (clients == null || !clients.shape.equals(shape)) {
            close();
            clients = new Clients(admin, nodes, shape);
        }
        measure(flags.get("--warm-up"), flags.get("--seconds"), flags.getOrDefault("--rate", 0));
    }

    private void measure(int warmUpSeconds, int seconds, int rate) throws Exception {
        var schedule = new AtomicLong(System.nanoTime());
        long begin = schedule.get() + warmUpSeconds * SECOND;
        long end = begin + seconds * SECOND;
        var ledger = new Ledger(clients.shape.bodyBytes(), begin);
        clients.ledger = ledger;
        var producers = start(clients.shape.producers(), number -> {
            while (true) {
                long due = rate == 0 ? System.nanoTime() : schedule.addAndGet(SECOND * clients.shape.batch() / rate);
                if (due >= end) {
                    return;
                }
                sleepUntil(due);
                clients.send(number, due);
            }
        });
        sleepUntil(begin);
        System.out.println("bench: measuring for " + seconds + " s");
        join(producers);

        System.out.println("bench: draining the remaining messages");
        long drainStart = System.nanoTime();
        await("confirmed messages were lost", 5, ledger::allArrived);
        long drain = System.nanoTime() - drainStart;
        // Not timed: the last confirmations arrive with empty fetches, which wait for messages.
        await("acknowledgements were not confirmed", 20, ledger::allAcknowledged);
        System.out.println(ledger.report(drain));
    }

    private void close() throws Exception {
        if (clients != null) {
            clients.close();
            clients = null;
        }
    }

    static void configure(Admin admin, ConfigResource.Type type, List<String> names, String key, String value) throws Exception {
        var change = List.of(new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET));
        var changes = new HashMap<ConfigResource, Collection<AlterConfigOp>>();
        names.forEach(name -> changes.put(new ConfigResource(type, name), change));
        admin.incrementalAlterConfigs(changes).all().get();
    }

    /** Starts a thread for each number below `count`. */
    static List<Thread> start(int count, Task task) {
        var threads = new ArrayList<Thread>();
        for (int i = 0; i < count; i++) {
            int number = i;
            threads.add(new Thread(() -> {
                try {
                    task.run(number);
                } catch (Exception error) {
                    fail(error);
                }
            }));
        }
        threads.forEach(Thread::start);
        return threads;
    }

    static void join(List<Thread> threads) throws InterruptedException {
        for (var thread : threads) {
            thread.join();
        }
    }

    static void await(String failure, int intervalMs, Callable<Boolean> condition) throws Exception {
        long deadline = System.nanoTime() + TIMEOUT;
        while (!condition.call()) {
            if (System.nanoTime() > deadline) {
                throw new IllegalStateException(failure);
            }
            Thread.sleep(intervalMs);
        }
    }

    static void fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    private static void sleepUntil(long due) {
        for (long left = due - System.nanoTime(); left > 0; left = due - System.nanoTime()) {
            LockSupport.parkNanos(left);
        }
    }
}
