package io.mirrorctl.dlm.bench;

import io.mirrorctl.dlm.Locks;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.zookeeper.ZooKeeperEnsemble;
import io.mirrorctl.dlm.zookeeper.ZooKeeperTestSessions;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.LongAdder;
import java.util.function.Supplier;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessLock;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.locks.InterProcessReadWriteLock;
import org.apache.curator.retry.RetryOneTime;

/** Compares the throughput of {@link Locks} and Curator's lock recipes on the same clients. */
public final class RecipesBench {
  private static final int ROUNDS = 5;
  private static final Duration ROUND = Duration.ofMillis(700);

  private enum Recipe {
    MUTEX,
    READ,
    WRITE
  }

  private record Client(CuratorFramework curator, Locks locks) {}

  /** Acquires and releases one lock. */
  private interface Cycle {
    void run(Client client, String name, Recipe recipe) throws Exception;
  }

  private record Load(
      String title, int clients, int threads, Supplier<String> names, Supplier<Recipe> recipes) {}

  private final List<Client> clients = new ArrayList<>();
  private final AtomicLong counter = new AtomicLong();

  /** Runs only this comparison. The argument is a directory for the servers' data. */
  public static void main(String[] args) throws Exception {
    try (var ensemble =
        ZooKeeperEnsemble.start(Files.createTempDirectory(Path.of(args[0]), "zk"))) {
      new RecipesBench().print(ensemble, System.out);
    }
  }

  void print(ZooKeeperEnsemble ensemble, PrintStream out) throws Exception {
    try (var resources = new ZooKeeperTestSessions()) {
      for (int server = 0; server < 3; server++) {
        var curator =
            resources.closeLater(
                CuratorFrameworkFactory.newClient(
                    ensemble.connectString(server), new RetryOneTime(100)));
        curator.start();
        clients.add(new Client(curator, resources.closeLater(Locks.using(curator, "/recipes"))));
      }
      out.printf("%n| workload | Curator ops/s | Locks ops/s | ratio |%n|---|--:|--:|--:|%n");
      for (Load load : loads()) {
        double[] theirs = new double[ROUNDS];
        double[] ours = new double[ROUNDS];
        for (int round = 0; round < ROUNDS; round++) {
          theirs[round] = rate(load, RecipesBench::withCurator);
          ours[round] = rate(load, RecipesBench::withLocks);
        }
        out.printf(
            "| %s | %.0f | %.0f | %.2f |%n",
            load.title(), median(theirs), median(ours), median(ours) / median(theirs));
      }
    }
  }

  private List<Load> loads() {
    Supplier<String> fresh = () -> "/fresh/" + counter.incrementAndGet();
    Supplier<Recipe> mixed =
        () -> ThreadLocalRandom.current().nextInt(5) == 0 ? Recipe.WRITE : Recipe.READ;
    return List.of(
        new Load("mutex, new names", 1, 1, fresh, () -> Recipe.MUTEX),
        new Load("read/write, new names", 1, 1, fresh, mixed),
        new Load("mutex, reacquired", 1, 1, () -> "/a", () -> Recipe.MUTEX),
        new Load("write lock, reacquired", 1, 1, () -> "/b", () -> Recipe.WRITE),
        new Load("read lock, reacquired", 1, 1, () -> "/c", () -> Recipe.READ),
        new Load("mutex, 4 threads of 1 client", 1, 4, () -> "/d", () -> Recipe.MUTEX),
        new Load("mutex, 3 clients", 3, 3, () -> "/e", () -> Recipe.MUTEX),
        new Load("mutex, 3 clients with 3 threads each", 3, 9, () -> "/f", () -> Recipe.MUTEX),
        new Load("80% reads, 3 clients with 3 threads each", 3, 9, () -> "/g", mixed));
  }

  private static void withLocks(Client client, String name, Recipe recipe) throws Exception {
    client
        .locks()
        .acquire(name, recipe == Recipe.READ ? LockMode.PR : LockMode.EX, Duration.ofMinutes(1))
        .close();
  }

  private static void withCurator(Client client, String name, Recipe recipe) throws Exception {
    InterProcessLock lock =
        switch (recipe) {
          case MUTEX -> new InterProcessMutex(client.curator(), name);
          case READ -> new InterProcessReadWriteLock(client.curator(), name).readLock();
          case WRITE -> new InterProcessReadWriteLock(client.curator(), name).writeLock();
        };
    lock.acquire();
    lock.release();
  }

  private double rate(Load load, Cycle cycle) throws Exception {
    var cycles = new LongAdder();
    long start = System.nanoTime();
    List<Callable<Void>> work = new ArrayList<>();
    for (int thread = 0; thread < load.threads(); thread++) {
      Client client = clients.get(thread % load.clients());
      work.add(() -> {
        while (System.nanoTime() - start < ROUND.toNanos()) {
          cycle.run(client, load.names().get(), load.recipes().get());
          cycles.increment();
        }
        return null;
      });
    }
    try (var threads = Executors.newCachedThreadPool()) {
      for (Future<Void> result : threads.invokeAll(work)) {
        result.get();
      }
    }
    return cycles.sum() * 1e9 / (System.nanoTime() - start);
  }

  private static double median(double[] rates) {
    return Arrays.stream(rates).sorted().toArray()[rates.length / 2];
  }
}
