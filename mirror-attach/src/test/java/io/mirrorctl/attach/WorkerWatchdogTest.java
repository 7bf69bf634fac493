package io.mirrorctl.attach;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class WorkerWatchdogTest {
  private static final class Worker implements WorkerWatchdog.Worker {
    boolean busy;
    int pings;
    int kills;

    @Override
    public long pid() {
      return 4711;
    }

    @Override
    public void ping() {
      pings++;
    }

    @Override
    public boolean isBusy() {
      return busy;
    }

    @Override
    public void kill() {
      kills++;
    }
  }

  private final Worker worker = new Worker();
  private final List<String> reports = new ArrayList<>();
  private final WorkerWatchdog watchdog = new WorkerWatchdog(worker, reports::add);

  private void check(int times) {
    for (int i = 0; i < times; i++) {
      watchdog.check();
    }
  }

  private void assertKilledAfter(int checks) {
    check(checks);
    assertThat(worker.kills).as("early kills").isZero();
    assertThat(reports).isEmpty();
    check(1);
    assertThat(worker.kills).as("kills").isOne();
    assertThat(worker.pings).isOne();
    assertThat(reports).hasSize(1);
  }

  @Test
  void aWorkerThatAnswersLateIsKept() {
    for (int i = 0; i < 10; i++) {
      check(WorkerWatchdog.MAX_IDLE_CHECKS);
      watchdog.onAnswer();
    }

    assertThat(worker.kills).as("kills").isZero();
    assertThat(worker.pings).isEqualTo(10);
  }

  @Test
  void aSilentWorkerIsKilled() {
    assertKilledAfter(WorkerWatchdog.MAX_IDLE_CHECKS);
  }

  @Test
  void aStarvedWorkerGetsMoreTime() {
    worker.busy = true;
    assertKilledAfter(WorkerWatchdog.MAX_CHECKS);
  }

  @Test
  void theWorkerIsNotBlamedWhileTheSupervisorCannotSeeItsAnswer() {
    watchdog.setSuspended(true);
    check(10 * WorkerWatchdog.MAX_CHECKS);
    watchdog.setSuspended(false);

    assertKilledAfter(WorkerWatchdog.MAX_IDLE_CHECKS);
  }

  @Test
  void aWorkerThatSurvivesItsKillIsReportedUntilItExits() {
    check(1 + WorkerWatchdog.MAX_IDLE_CHECKS);
    watchdog.onAnswer(); // The worker sent this answer just before it was killed.
    check(WorkerWatchdog.EXIT_CHECKS);
    assertThat(reports).hasSize(1 + WorkerWatchdog.EXIT_CHECKS);
    assertThat(reports.getLast()).contains("/proc/4711/");

    reports.clear();
    watchdog.setSuspended(true);
    check(1);
    assertThat(reports).isEmpty();
  }

  @Test
  void aProcessIsBusyOnlyWhileAThreadCanRun() throws Exception {
    assertThat(WorkerWatchdog.hasBusyThread(ProcessHandle.current().pid())).isTrue();
    Process idle = new ProcessBuilder("cat").start();
    try {
      await().atMost(TestTimeout.AFTER).until(() -> !WorkerWatchdog.hasBusyThread(idle.pid()));
    } finally {
      idle.destroyForcibly();
    }
  }

  @PlantsBugs
  @ParameterizedTest
  @CsvSource(
      delimiter = '#',
      textBlock =
          """
          watchdog-kill: a hung worker keeps running # worker.kill(); # {} # aSilentWorkerIsKilled
          watchdog-answer: a worker that answers is killed # awaitingAnswer = false; # {} # aWorkerThatAnswersLateIsKept
          watchdog-load: a starved worker counts as idle # worker.isBusy() ? 0 : 1 # 1 # aStarvedWorkerGetsMoreTime
          watchdog-blind: a blocked supervisor blames the worker # if (suspended) # if (false) # theWorkerIsNotBlamedWhileTheSupervisorCannotSeeItsAnswer
          """)
  void aPlantedBugIsFound(String name, String right, String wrong, String test) throws Exception {
    PlantedBug.of(name, "attach/WorkerWatchdog", right, wrong)
        .assertFoundBy("attach.WorkerWatchdogTest#" + test, "kills");
  }
}
