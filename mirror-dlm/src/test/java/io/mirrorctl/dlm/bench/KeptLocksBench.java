package io.mirrorctl.dlm.bench;

import io.mirrorctl.dlm.LockManager;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.zookeeper.ZooKeeperEnsemble;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import java.io.PrintStream;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryOneTime;

/**
 * Measures one client that repeatedly acquires and releases a lock, in comparison with Curator's
 * mutex.
 */
final class KeptLocksBench {
  private static final int ROUNDS = 7;
  private static final Duration ROUND = Duration.ofSeconds(1);
  private static final int HAND_OVERS = 50;

  private final ZooKeeperEnsemble ensemble;
  private final PrintStream out;

  KeptLocksBench(ZooKeeperEnsemble ensemble, PrintStream out) {
    this.ensemble = ensemble;
    this.out = out;
  }

  void print() throws Exception {
    try (LockManager a = LockManager.join(options(0), 1);
        LockManager b = LockManager.join(options(1), 2);
        CuratorFramework client =
            CuratorFrameworkFactory.newClient(ensemble.connectString(0), new RetryOneTime(100))) {
      client.start();
      client.blockUntilConnected();
      var mutex = new InterProcessMutex(client, "/mutex-again");
      Lock ours = a.lockspace("kept").lock("r");
      Lock theirs = b.lockspace("kept").lock("r");
      measureReacquisition(ours, mutex);
      measureHandOver(ours, theirs);
    }
  }

  private ZooKeeperOptions options(int server) {
    return ZooKeeperOptions.of(ensemble.connectString(server), "/kept-locks");
  }

  private void measureReacquisition(Lock lock, InterProcessMutex mutex) throws Exception {
    out.printf("%nOne client acquires and releases a lock, for %d ms each:%n%n", ROUND.toMillis());
    out.println("| round | Curator mutex ops/s | lock ops/s | speedup |");
    out.println("|--:|--:|--:|--:|");
    List<Double> ratios = new ArrayList<>();
    for (int round = 0; round <= ROUNDS; round++) {
      double plain =
          rate(() -> {
            mutex.acquire();
            mutex.release();
            return null;
          });
      double kept = rate(() -> acquireAndRelease(lock));
      if (round > 0) {
        ratios.add(kept / plain);
        out.printf("| %d | %.0f | %.0f | %.0f |%n", round, plain, kept, kept / plain);
      }
    }
    out.printf("| median | | | %.0f |%n%n", ratios.stream().sorted().toList().get(ROUNDS / 2));
  }

  private static double rate(Callable<?> operation) throws Exception {
    long begin = System.nanoTime();
    long count = 0;
    while (System.nanoTime() - begin < ROUND.toNanos()) {
      operation.call();
      count++;
    }
    return count * 1e9 / (System.nanoTime() - begin);
  }

  private static Object acquireAndRelease(Lock lock) {
    convert(lock, LockMode.EX);
    return convert(lock, LockMode.NL);
  }

  private static LockOutcome convert(Lock lock, LockMode mode) {
    LockOutcome outcome = BenchNode.wait(lock.convert(mode));
    if (!(outcome instanceof LockOutcome.Granted)) {
      throw new IllegalStateException("%s to %s: %s".formatted(lock.resource(), mode, outcome));
    }
    return outcome;
  }

  /** Measures the time from the request to the grant when another node has just used the lock. */
  private void measureHandOver(Lock ours, Lock theirs) {
    List<Double> once = new ArrayList<>();
    List<Double> kept = new ArrayList<>();
    for (int i = 0; i < HAND_OVERS; i++) {
      acquireAndRelease(ours);
      once.add(micros(theirs));
      for (int use = 0; use < 20; use++) {
        acquireAndRelease(ours);
      }
      kept.add(micros(theirs));
    }
    out.println("| acquiring a lock that another node has just released | median us |");
    out.println("|---|--:|");
    out.printf("| acquired once by that node | %.0f |%n", median(once));
    out.printf("| cached by that node | %.0f |%n%n", median(kept));
  }

  private static double micros(Lock lock) {
    long begin = System.nanoTime();
    convert(lock, LockMode.EX);
    double took = (System.nanoTime() - begin) / 1000.0;
    convert(lock, LockMode.NL);
    return took;
  }

  private static double median(List<Double> values) {
    return values.stream().sorted().toList().get(values.size() / 2);
  }
}
