import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.BitSet;
import java.util.Random;
import java.util.stream.LongStream;

/** The bodies of one run, their verification, and the latencies. Times are those of System.nanoTime. */
final class Ledger {
    /** A body begins with its sequence number and the start of its send, 8 bytes each. */
    private static final int STAMP_BYTES = 16;

    private final long measuredFrom;
    private final byte[] template;
    private final BitSet arrived = new BitSet();
    private final LongStream.Builder send = LongStream.builder();
    private final LongStream.Builder endToEnd = LongStream.builder();
    private int sent;
    private int arrivals;
    private int duplicates;
    private int acknowledged;

    Ledger(int bodyBytes, long measuredFrom) {
        this.measuredFrom = measuredFrom;
        template = new byte[bodyBytes];
        var random = new Random();
        for (int i = 0; i < bodyBytes; i++) {
            template[i] = (byte) ('a' + random.nextInt(26));
        }
    }

    /** Returns the first of `count` new sequence numbers. */
    synchronized int reserve(int count) {
        sent += count;
        return sent - count;
    }

    byte[] body(int sequence, long start) {
        return ByteBuffer.wrap(template.clone()).putLong(sequence).putLong(start).array();
    }

    synchronized void confirmed(long start) {
        if (start >= measuredFrom) {
            send.add(System.nanoTime() - start);
        }
    }

    synchronized void received(byte[] body) {
        if (!Arrays.equals(body, STAMP_BYTES, body.length, template, STAMP_BYTES, template.length)) {
            throw new IllegalStateException("a message was altered");
        }
        var stamp = ByteBuffer.wrap(body);
        int sequence = Math.toIntExact(stamp.getLong());
        long start = stamp.getLong();
        if (sequence >= sent) {
            throw new IllegalStateException("a message was received but never sent");
        }
        if (arrived.get(sequence)) {
            duplicates++;
            return;
        }
        arrived.set(sequence);
        arrivals++;
        if (start >= measuredFrom) {
            endToEnd.add(System.nanoTime() - start);
        }
    }

    /** Records acknowledgements that the broker has confirmed. */
    synchronized void acknowledged(int count) {
        acknowledged += count;
    }

    synchronized boolean allArrived() {
        return arrivals == sent;
    }

    synchronized boolean allAcknowledged() {
        return acknowledged >= sent + duplicates;
    }

    /** The fields of `hikyaku bench --json` that the benchmark reads, on one line. */
    synchronized String report(long drainNanos) {
        return """
            {"drain_seconds": %s, "send": {"latency_ms": %s}, "end_to_end": {"latency_ms": %s}, \
            "check": {"deleted": %s, "duplicates": %s}}"""
            .formatted(drainNanos / 1e9, latencies(send), latencies(endToEnd), arrivals, duplicates);
    }

    private static String latencies(LongStream.Builder samples) {
        long[] sorted = samples.build().sorted().toArray();
        if (sorted.length == 0) {
            return "null";
        }
        return "{\"samples\": %s, \"p50\": %s, \"p99\": %s}"
            .formatted(sorted.length, milliseconds(sorted, 0.5), milliseconds(sorted, 0.99));
    }

    private static double milliseconds(long[] sorted, double quantile) {
        return sorted[(int) Math.ceil(quantile * sorted.length) - 1] / 1e6;
    }
}
