package io.mirrorctl.dlm;

import static org.awaitility.Awaitility.await;

import com.google.common.base.Throwables;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.lock.LockMode;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Stream;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryOneTime;

/**
 * A process for {@link LocksHistoryTest}. The threads of the process acquire random locks with
 * short timeouts while they are being interrupted, and print each interval in which they held a
 * lock.
 *
 * <p>On standard input, {@code e} expires the session, and {@code s} stops the threads but leaves
 * the {@link Locks} instance open.
 */
public final class LocksWorker {
  static final List<String> NAMES = List.of("/a", "/b");

  private final Locks locks;
  private volatile boolean stopped;

  private LocksWorker(Locks locks) {
    this.locks = locks;
  }

  public static void main(String[] args) throws Exception {
    var curator = CuratorFrameworkFactory.newClient(args[0], 9000, 9000, new RetryOneTime(100));
    curator.start();
    var worker =
        new LocksWorker(
            await()
                .ignoreException(IOException.class)
                .atMost(TestTimeout.AFTER)
                .until(() -> Locks.using(curator, "/shop"), Objects::nonNull));
    List<Thread> threads =
        Stream.generate(() -> Thread.ofPlatform().start(worker::work)).limit(3).toList();
    while (!worker.stopped) {
      Thread.sleep(50);
      threads.get(ThreadLocalRandom.current().nextInt(threads.size())).interrupt();
      int command = System.in.available() > 0 ? System.in.read() : 0;
      if (command == 'e') {
        try (var held = worker.locks.acquire("witness", LockMode.NL, TestTimeout.AFTER)) {
          curator.getZookeeperClient().getZooKeeper().getTestable().injectSessionExpiration();
          held.whenLost().join();
        }
        System.out.println("EXPIRED");
      }
      worker.stopped = command == 's';
    }
    for (Thread thread : threads) {
      thread.join();
    }
    System.out.println("STOPPED");
    System.in.readAllBytes();
  }

  private void work() {
    var random = ThreadLocalRandom.current();
    while (!stopped) {
      String name = NAMES.get(random.nextInt(NAMES.size()));
      LockMode mode = randomMode();
      int repeats = random.nextInt(10) == 0 ? 20 : 1;
      try {
        for (int i = 0; i < repeats; i++) {
          try (var held = locks.acquire(name, mode, Duration.ofMillis(random.nextInt(80)))) {
            hold(held);
            if (repeats == 1 && random.nextBoolean()) {
              try {
                held.convert(randomMode(), Duration.ofMillis(random.nextInt(40)));
              } finally {
                hold(held);
              }
            }
          }
        }
      } catch (TimeoutException
          | InterruptedException
          | LockLostException
          | ConversionDeadlockException e) {
        System.out.println("REFUSED " + e.getClass().getSimpleName());
      } catch (IOException | RuntimeException e) {
        System.out.println("FAILED " + Throwables.getStackTraceAsString(e).replace('\n', ' '));
      }
    }
  }

  private static LockMode randomMode() {
    List<LockMode> modes = List.of(LockMode.values());
    return modes.get(ThreadLocalRandom.current().nextInt(modes.size()));
  }

  /** On Linux, all processes share the clock of {@link System#nanoTime}. */
  private static void hold(LockHandle held) {
    long from = System.nanoTime();
    LockSupport.parkNanos(ThreadLocalRandom.current().nextInt(5_000_000));
    long to = System.nanoTime();
    if (held.isHeld()) {
      System.out.println(
          "HELD %s %s %d %d %d %d"
              .formatted(
                  held.name(),
                  held.mode(),
                  from,
                  to,
                  held.fencingToken(),
                  System.identityHashCode(held)));
    }
  }
}
