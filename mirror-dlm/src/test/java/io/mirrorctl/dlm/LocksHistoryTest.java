package io.mirrorctl.dlm;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.StoredLocks;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.zookeeper.ChildJvm;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Checks the history of several {@link LocksWorker} processes, with kills and expired sessions. */
@Tag("slow")
class LocksHistoryTest {
  private static final Pattern HELD =
      Pattern.compile("HELD (\\S+) (\\w+) (\\d+) (\\d+) (\\d+) (\\d+)\n");

  private record Hold(String name, LockMode mode, long from, long to, long token, String handle) {}

  private record Worker(ChildJvm jvm, Path log) {
    String output() throws IOException {
      return Files.readString(log);
    }

    void awaitProgress() throws IOException {
      int seen = output().length();
      await().until(() -> HELD.matcher(output().substring(seen)).results().count() >= 100);
    }

    void command(char command, String reply) throws IOException {
      int seen = output().length();
      jvm.process().getOutputStream().write(command);
      jvm.process().getOutputStream().flush();
      await().until(() -> output().indexOf(reply, seen) >= 0);
    }
  }

  @TempDir private Path directory;
  private final List<Worker> all = new ArrayList<>();

  @Test
  void thereAreNoIncompatibleHoldersAndNoLeakedLocks() throws Exception {
    runAndCheck(1);
  }

  @Tag("nightly")
  @Test
  void locksStayExclusiveAndDoNotLeakAfterManyKillsAndExpiredSessions() throws Exception {
    runAndCheck(Integer.getInteger("rounds", 20));
  }

  /** In each round, one session expires and one process is killed. */
  private void runAndCheck(int rounds) throws Exception {
    try (var rig = new LocksRig(directory.resolve("zk"))) {
      var running = new ArrayDeque<>(List.of(start(rig), start(rig), start(rig)));
      for (int round = 0; round < rounds; round++) {
        for (Worker worker : running) {
          worker.awaitProgress();
        }
        running.getLast().command('e', "EXPIRED");
        running.removeFirst().jvm().kill();
        running.add(start(rig));
      }
      for (Worker worker : running) {
        worker.awaitProgress();
      }
      for (Worker worker : running) {
        worker.command('s', "STOPPED");
      }
      Store observer = rig.resources.connect(rig.options(LocksRig.STORE));
      await()
          .untilAsserted(() ->
              assertThat(StoredLocks.read(observer))
                  .allMatch(lock -> lock.held().isEmpty() && lock.waiting().isEmpty()));
    }
    var history = new StringBuilder();
    for (Worker worker : all) {
      history.append(worker.output());
    }
    assertThat(history.toString().lines().filter(line -> !line.startsWith("HELD")).distinct())
        .contains("REFUSED TimeoutException", "REFUSED InterruptedException")
        .noneMatch(
            line -> line.startsWith("FAILED") || line.contains("callback of the lock manager"));
    check(
        HELD.matcher(history)
            .results()
            .map(row ->
                new Hold(
                    row.group(1),
                    LockMode.valueOf(row.group(2)),
                    Long.parseLong(row.group(3)),
                    Long.parseLong(row.group(4)),
                    Long.parseLong(row.group(5)),
                    row.group(6)))
            .sorted(Comparator.comparingLong(Hold::from))
            .toList());
  }

  private Worker start(LocksRig rig) {
    Path log = directory.resolve(all.size() + ".log");
    all.add(
        new Worker(
            rig.resources.closeLater(
                ChildJvm.start(
                    log, LocksWorker.class, List.of("-Xmx64m"), rig.server.connectString())),
            log));
    return all.getLast();
  }

  private static void check(List<Hold> holds) {
    for (int i = 0; i < holds.size(); i++) {
      Hold later = holds.get(i);
      for (Hold earlier : holds.subList(0, i)) {
        if (earlier.name().equals(later.name())
            && !earlier.mode().isCompatibleWith(later.mode())
            && (earlier.to() > later.from()
                || (earlier.token() >= later.token()
                    && !earlier.handle().equals(later.handle())))) {
          throw new AssertionError(earlier + " conflicts with " + later);
        }
      }
    }
  }
}
