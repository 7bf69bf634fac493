package io.mirrorctl.cli.command.watch;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.base.Ticker;
import io.mirrorctl.cli.command.NodeRig;
import io.mirrorctl.cli.command.base.NodeServiceState;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.health.NodeHealthMonitor;
import io.mirrorctl.node.host.Systemd;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class NodeWatchdogTest {
  @TempDir Path directory;
  private final AtomicLong nanos = new AtomicLong();
  private final Env real = Env.system();
  private final Env env =
      new Env(
          new Ticker() {
            @Override
            public long read() {
              return nanos.get();
            }
          },
          () -> Instant.EPOCH.plusNanos(nanos.get()),
          real.random(),
          real.io(),
          real.timer());
  private final List<String> events = new ArrayList<>();
  private NodeRig rig;
  private NodeWatchdog watchdog;

  @BeforeEach
  void start() throws Exception {
    rig = NodeRig.start(directory);
    watchdog =
        new NodeWatchdog(new NodeClient(rig.socket()), event -> events.add(event.event()), env);
    watchdog.check();
  }

  @AfterEach
  void stop() throws IOException {
    rig.close();
  }

  private void checkAfter(Duration time) {
    nanos.addAndGet(time.toNanos());
    watchdog.check();
  }

  @Test
  void aDeathIsReportedImmediatelyAndOnce() throws Exception {
    rig.node().kill();
    watchdog.onDisconnected();
    assertThat(events).containsExactly("node-unreachable");
    checkAfter(NodeWatchdog.TIMEOUT);
    rig = NodeRig.start(directory);
    watchdog.check();
    assertThat(events).containsExactly("node-unreachable", "node-reachable");
  }

  @Test
  void silenceCountsAsADeathButADroppedConnectionDoesNot() {
    watchdog.onDisconnected();
    assertThat(events).isEmpty();
    rig.node().kill();
    checkAfter(NodeWatchdog.TIMEOUT);
    assertThat(events).containsExactly("node-unreachable");
  }

  @Test
  void aPlannedStopIsReportedOnlyIfTheNodeStaysDown() throws Exception {
    rig.run("fail", "m", rig.mirror().getLast());
    var listening = new CountDownLatch(1);
    Future<?> stream =
        Await.start(
            real.io(),
            () ->
                assertThatThrownBy(() ->
                    new NodeClient(rig.socket())
                        .call(
                            new NodeRequest.Monitor(true),
                            NodeEvent.class,
                            event -> {
                              listening.countDown();
                              watchdog.onEvent(event);
                            })));
    assertThat(listening.await(TestTimeout.SECONDS, TimeUnit.SECONDS)).isTrue();
    rig.close();
    assertThat(Await.completesWithin(stream, TestTimeout.AFTER)).isTrue();
    watchdog.onDisconnected();
    checkAfter(NodeWatchdog.TIMEOUT);
    assertThat(events).isEmpty();
    checkAfter(NodeHealthMonitor.PLANNED_WORK_LIMIT);
    assertThat(events).containsExactly("node-unreachable");
  }

  @ParameterizedTest
  @CsvSource({
    "ActiveState=activating SubState=start, true, true",
    "ActiveState=inactive Job=7, true, true",
    "ActiveState=activating SubState=start NRestarts=1, false, true",
    "ActiveState=activating SubState=auto-restart, false, true",
    "ActiveState=failed, false, false"
  })
  void aBootingNodeGetsTimeAndNobodyIsToldToStartIt(
      String unit, boolean booting, boolean startsByItself) {
    var state = NodeServiceState.of(new Systemd(_ -> ("Id=node " + unit).replace(' ', '\n')));
    var absent = new NodeClient(directory.resolve("absent"));
    watchdog = new NodeWatchdog(absent, () -> state, event -> events.add(event.event()), env);
    watchdog.check();

    checkAfter(Duration.ofMinutes(5));
    assertThat(events.isEmpty()).isEqualTo(booting);
    checkAfter(NodeHealthMonitor.PLANNED_WORK_LIMIT);
    assertThat(events).containsExactly("node-unreachable");
    assertThatThrownBy(absent::status)
        .isInstanceOfSatisfying(
            CommandException.class,
            failure ->
                assertThat(state.explain(failure).getMessage().contains("systemctl start"))
                    .isNotEqualTo(startsByItself));
  }
}
