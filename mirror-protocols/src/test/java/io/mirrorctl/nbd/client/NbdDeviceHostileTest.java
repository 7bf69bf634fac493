package io.mirrorctl.nbd.client;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.fuzz.Mutation;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.EnumSet;
import java.util.List;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/**
 * Tests a server whose replies are corrupt, truncated or late. Every request must complete, and the
 * device must recover.
 */
class NbdDeviceHostileTest extends FakeServerSetup {
  private static final int THREADS = 6;

  @Test
  void corruptRepliesCauseErrorsAndTheDeviceRecovers() throws Exception {
    runWithCorruptReplies(1, 25);
  }

  @Test
  @Tag("nightly")
  void thousandsOfCorruptRepliesCauseErrorsAndTheDeviceRecovers() throws Exception {
    runWithCorruptReplies(2, 2_000);
  }

  private void runWithCorruptReplies(int seed, int requestsEach) throws Exception {
    connect(
        NbdClientConfig.DEFAULT
            .withTimeouts(Duration.ofSeconds(5), Duration.ofMillis(60))
            .withRetryLimit(Duration.ofMillis(200)));
    Random random = new Random(seed);
    server.script =
        (request, out) -> {
          byte[] answer = out.correctReply(server, request);
          synchronized (random) {
            if (random.nextInt(4) == 0) {
              answer = Mutation.of(answer, random);
            }
            if (random.nextInt(20) == 0) {
              out.raw(answer);
              server.dropConnections();
            }
          }
          out.raw(answer);
          return true;
        };
    List<Future<Set<IoFailure>>> threads = new ArrayList<>();
    for (int i = 0; i < THREADS; i++) {
      var worker = new Worker(i, new Random(random.nextLong()), requestsEach);
      threads.add(background.submit(worker));
    }
    Set<IoFailure> seen = EnumSet.noneOf(IoFailure.class);
    for (Future<Set<IoFailure>> thread : threads) {
      seen.addAll(thread.get(TestTimeout.SECONDS + requestsEach, TimeUnit.SECONDS));
    }
    assertThat(seen).as("that requests failed at all").isNotEmpty();
    server.script = (_, _) -> false;
    Awaitility.await()
        .ignoreExceptions() // A busy machine may occasionally cause a timeout.
        .until(() -> {
          device.acknowledgeLoss();
          write(1, 7);
          device.flush();
          return read(1) == 7;
        });
  }

  private final class Worker implements Callable<Set<IoFailure>> {
    private final long base;
    private final Random random;
    private final int requests;

    private Worker(int number, Random random, int requests) {
      this.base = (long) number << 20;
      this.random = random;
      this.requests = requests;
    }

    @Override
    public Set<IoFailure> call() throws Exception {
      Set<IoFailure> seen = EnumSet.noneOf(IoFailure.class);
      for (int i = 0; i < requests; i++) {
        int length = BLOCK * (1 + random.nextInt(random.nextInt(4) == 0 ? 100 : 4));
        long offset = base + (long) BLOCK * random.nextInt(1000);
        try {
          switch (random.nextInt(5)) {
            case 0 ->
                device.write(offset, ByteBuffer.allocateDirect(length), WriteOption.ONLY_DURABLE);
            case 1 -> device.write(offset, ByteBuffer.allocate(length), WriteOption.NONE);
            case 2 -> device.flush();
            case 3 ->
                assertThat(device.extents(offset, length))
                    .allMatch(e -> e.length() > 0 && e.length() <= length);
            default -> device.read(offset, ByteBuffer.allocateDirect(length));
          }
        } catch (DeviceException e) {
          seen.add(e.failure());
          if (e.failure() == IoFailure.VOLATILE_LOSS) {
            device.acknowledgeLoss();
          } else if (device.status().connection() != NbdStatus.Connection.CONNECTED) {
            Thread.sleep(30);
          }
        }
      }
      return seen;
    }
  }
}
