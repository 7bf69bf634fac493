package io.mirrorctl.attach.failover;

import static io.mirrorctl.attach.failover.ModelHost.GUARD;
import static io.mirrorctl.attach.failover.ModelHost.MOUNT;
import static io.mirrorctl.attach.failover.ModelHost.SERVICES;
import static java.util.Objects.requireNonNull;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.base.Ticker;
import io.mirrorctl.attach.AttachmentStatus;
import io.mirrorctl.attach.failover.FailoverDirectory.File;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.failover.FailoverLease.Checkpoint;
import io.mirrorctl.nbd.failover.FailoverLease.Phase;
import io.mirrorctl.nbd.failover.FailoverSettings;
import io.mirrorctl.nbd.failover.InactiveUnit;
import io.mirrorctl.node.daemon.FileSystemUsage;
import io.mirrorctl.node.daemon.FileSystemUsage.Amount;
import io.mirrorctl.node.host.Systemd;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class FailoverControllerTest {
  private static final Client CLIENT = new Client(new UUID(1, 2), "h1");
  private static final String DB = SERVICES.getFirst();
  private static final String WEB = SERVICES.getLast();
  private static final long LEASE = Duration.ofSeconds(15).toNanos();

  @TempDir Path directory;
  private final ModelHost host = new ModelHost();
  private final BlockingQueue<String> reports = new LinkedBlockingQueue<>();
  private volatile long now;
  private volatile List<InactiveUnit> inactive = List.of();
  private volatile List<InactiveUnit> inactiveAtStart = List.of();
  private FailoverDirectory files;
  private FailoverController controller;

  @BeforeEach
  void createController() {
    createController(Optional.of(new FailoverConfig.Mount(Path.of("/data"), MOUNT)));
  }

  private void createController(Optional<FailoverConfig.Mount> mount) {
    var config =
        new FailoverConfig(
            "vol",
            new UUID(3, 4),
            mount,
            SERVICES,
            SERVICES,
            Optional.empty(),
            Optional.empty(),
            new FailoverConfig.Nodes(List.of(), NbdClientTls.DEFAULT),
            Optional.empty(),
            Optional.empty(),
            Optional.empty(),
            0);
    files = new FailoverDirectory(directory);
    Ticker clock =
        new Ticker() {
          @Override
          public long read() {
            return now;
          }
        };
    controller =
        new FailoverController(
            config, files, host, new Systemd(host), host, host, new Log(), clock, Env.system());
  }

  @AfterEach
  void endActions() throws InterruptedException {
    reports.clear();
    controller.abort("the test has ended");
    while (!nextReport().equals("stopped")) {}
  }

  @Test
  void aMoveStopsEverythingInTheReverseOrder() throws Exception {
    assertThat(start())
        .containsExactly(
            "attach", "start " + MOUNT, "start " + GUARD, "start " + DB, "start " + WEB);
    assertThat(files.read(File.DEADLINE)).isPresent();

    controller.stop(false);

    assertThat(nextReport()).isEqualTo("stopped");
    assertThat(host.takeEvents())
        .containsExactly(
            "stop " + WEB, "stop " + DB, "stop " + GUARD, "stop " + MOUNT, "sync", "detach");
    controller.save(checkpoint(Phase.STOPPING, 2 * LEASE));
    assertThat(files.read(File.DEADLINE)).isEmpty();
  }

  @Test
  void aBusyMountIsKeptUnlessTheStopIsForced() throws Exception {
    var _ = start();
    host.busy = true;

    controller.stop(false);
    assertThat(nextReport()).isEqualTo("stopFailed process 7");
    assertThat(host.takeEvents()).doesNotContain("kill users", "detach", "abort");
    assertThat(start()).containsExactly("start " + GUARD, "start " + DB, "start " + WEB);

    controller.stop(true);
    assertThat(nextReport()).isEqualTo("stopped");
    assertThat(host.takeEvents()).endsWith("kill users", "sync", "detach");
  }

  @Test
  void aMountThatStaysBusyIsSyncedBeforeItIsAborted() throws Exception {
    var _ = start();
    host.busy = true;
    host.usersCanBeKilled = false;

    controller.stop(true);

    assertThat(nextReport()).isEqualTo("stopped");
    assertThat(host.takeEvents()).endsWith("sync", "abort");
  }

  @Test
  void anAbortEndsAStopThatWaitsForIo() throws Exception {
    var _ = start();
    host.io = new CompletableFuture<>();
    controller.stop(false);
    until(() -> host.io.getNumberOfDependents() > 0);

    controller.abort("displaced");

    assertThat(nextReport()).isEqualTo("stopped");
    assertThat(host.takeEvents()).endsWith("abort").doesNotContain("detach", "kill writers");
  }

  @Test
  void theRemovalOfTheDeviceByAnAbortIsNoRefusal() throws Exception {
    var _ = start();
    host.statusAnswer = new CompletableFuture<>();
    until(() -> host.statusAnswer.getNumberOfDependents() > 0);

    controller.abort("displaced");
    until(() -> host.hasEvent("abort"));
    host.statusAnswer.complete(null);

    assertThat(nextReport()).isEqualTo("stopped");
  }

  @Test
  void aRevokedHolderKillsItsServices() throws Exception {
    var _ = start();
    host.deviceState = AttachmentStatus.State.FAILED;
    assertThat(nextReport()).isEqualTo("refused");

    controller.abort("revoked");

    until(() -> reports.contains("stopped"));
    assertThat(host.takeEvents())
        .containsExactlyInAnyOrder("abort", "kill " + GUARD, "kill " + DB, "kill " + WEB);
    assertThat(files.read(File.DEADLINE)).isEmpty();
  }

  @Test
  void afterALapseTheServicesRestartInPlaceOnceTheKilledProcessesHaveEnded() throws Exception {
    var _ = start();
    now = LEASE;
    host.deviceState = AttachmentStatus.State.WAITING_FOR_NODE;
    host.set("failed", GUARD, DB, WEB);
    controller.lapse();
    until(() -> files.read(File.STARTED).isEmpty());

    controller.save(checkpoint(Phase.STARTING, 2 * LEASE));
    controller.start(CLIENT);
    awaitQueries(3);
    assertThat(host.takeEvents()).isEmpty();
    host.blockedProcesses = 1;
    host.deviceState = AttachmentStatus.State.SERVING;
    awaitQueries(5);
    assertThat(host.takeEvents()).isEmpty();
    host.blockedProcesses = 0;

    assertThat(nextReport()).isEqualTo("started");
    assertThat(host.takeEvents()).containsExactly("start " + GUARD, "start " + DB, "start " + WEB);
  }

  @Test
  void aServiceThatAnOperatorHasStoppedIsLeftAlone() throws Exception {
    var _ = start();
    Files.writeString(directory.resolve("stopped-" + DB), "1\n");
    host.set("failed", DB);
    host.set("dead", WEB);

    controller.start(CLIENT);
    assertThat(nextReport()).isEqualTo("started");
    awaitQueries(3);

    assertThat(host.takeEvents()).isEmpty();
    assertThat(reports).isEmpty();
    assertThat(inactive)
        .containsExactly(
            new InactiveUnit(DB, InactiveUnit.State.STOPPED, List.of(DB)),
            new InactiveUnit(WEB, InactiveUnit.State.STOPPED, List.of(WEB)));
    host.set("running", DB, WEB);
    until(() -> inactive.isEmpty());
  }

  /** Returns the states that a restarted supervisor reports when the first service is as given. */
  private List<InactiveUnit.State> statesWith(String... properties) throws Exception {
    host.properties.put(DB, String.join("\n", properties) + "\n");
    var _ = start();
    host.properties.remove(DB);
    return inactiveAtStart.stream().map(InactiveUnit::state).toList();
  }

  @Test
  void onlyActiveUnitsCountAsRunning() throws Exception {
    var _ = start();
    String dead = "ActiveState=inactive\nSubState=dead";

    assertThat(statesWith("SubState=exited")).isEmpty();
    assertThat(statesWith("SubState=waiting")).isEmpty();
    assertThat(statesWith("SubState=listening")).isEmpty();
    assertThat(statesWith(dead, "ConditionResult=no", "ConditionTimestampMonotonic=7"))
        .containsExactly(InactiveUnit.State.SKIPPED);
    assertThat(statesWith(dead, "Type=oneshot", "RemainAfterExit=no"))
        .containsExactly(InactiveUnit.State.EXITED);
  }

  @Test
  void aRestartIsReportedOnlyIfItTakesLong() throws Exception {
    var _ = start();
    host.set("auto-restart", DB);
    var _ = start();
    assertThat(inactive).isEmpty();

    now = InactiveUnitFinder.TRANSITION_LIMIT.toNanos();
    var _ = start();
    assertThat(inactive)
        .containsExactly(new InactiveUnit(DB, InactiveUnit.State.STARTING, List.of()));
    host.set("dead", DB);
  }

  @Test
  void anUmbrellaNeedsAnActivePartEvenIfSystemdHasLoadedNone() throws Exception {
    host.unitPath = directory.resolve("absent") + " " + directory;
    Files.writeString(
        directory.resolve("db@.service"), "[Unit]\r\nPartOf = a.target \\\r\n " + DB + "\r\n");
    var _ = start();

    assertThat(statesWith("SubState=exited")).containsExactly(InactiveUnit.State.EMPTY);
    assertThat(statesWith("SubState=exited", "ConsistsOf=db@1.service"))
        .containsExactly(InactiveUnit.State.EMPTY);
    host.set("running", "db@2.service");
    assertThat(statesWith("SubState=exited", "ConsistsOf=db@1.service db@2.service")).isEmpty();
  }

  @Test
  void aOneShotThatDoesItsOwnWorkNeedsNoActivePart() throws Exception {
    host.program = "/usr/sbin/rpc.nfsd";
    var _ = start();
    assertThat(statesWith("SubState=exited", "ConsistsOf=rpc-svcgssd.service")).isEmpty();
  }

  @Test
  void aRestartThatHangsAfterTheGuardHasEndedIsReported() throws Exception {
    var _ = start();
    host.deviceState = AttachmentStatus.State.WAITING_FOR_NODE;
    host.set("failed", GUARD, DB, WEB);
    until(() -> inactive.contains(new InactiveUnit(DB, InactiveUnit.State.STARTING, List.of())));
    host.deviceState = AttachmentStatus.State.SERVING;
    until(() -> inactive.isEmpty());
  }

  @Test
  void unitsThatAShutdownHasStoppedAreNotReported() throws Exception {
    var _ = start();
    host.stopping = true;
    assertThat(statesWith("ActiveState=inactive", "SubState=dead")).isEmpty();
  }

  @Test
  void aFailedServiceKeepsTheMountAndCanBeRepairedInPlace() throws Exception {
    var _ = start();
    host.set("failed", DB);

    assertThat(nextReport()).startsWith("failed " + DB);
    until(() -> host.hasEvent("stop " + GUARD));
    awaitQueries(3);
    assertThat(host.takeEvents()).containsExactly("stop " + WEB, "stop " + GUARD);

    host.set("running", GUARD, DB, WEB);
    assertThat(nextReport()).isEqualTo("started");
  }

  @Test
  void aFailureNamesAFullFileSystem() throws Exception {
    var _ = start();
    host.fileSystems =
        List.of(
            new FileSystemUsage(
                "vol",
                "h1",
                "/data",
                "ext4",
                false,
                true,
                new Amount(100, 5, 95),
                new Amount(100, 100, 0),
                false));
    host.set("failed", DB);

    assertThat(nextReport()).startsWith("failed " + DB).contains("/data", "100%", "inodes");
  }

  @Test
  void endlessRestartsAreAFailure() throws Exception {
    var _ = start();
    awaitQueries(3);

    host.addRestarts(GuardedServices.MAX_RESTARTS);

    assertThat(nextReport()).startsWith("failed " + DB);
  }

  @Test
  void aMountThatFailsStartsNoService() throws Exception {
    host.breakUnit(MOUNT);
    controller.save(checkpoint(Phase.STARTING, LEASE));
    controller.start(CLIENT);

    assertThat(nextReport()).startsWith("failed " + MOUNT);
    assertThat(host.takeEvents()).containsExactly("attach", "start " + MOUNT);
  }

  @Test
  void aDefectDuringTheStartLetsAStandbyTakeOver() throws Exception {
    host.mountCheckThrows = true;
    controller.save(checkpoint(Phase.STARTING, LEASE));
    controller.start(CLIENT);

    assertThat(nextReport()).startsWith("failed ");
    assertThat(host.takeEvents()).containsExactly("attach", "start " + MOUNT);
    controller.stop(false);
    assertThat(nextReport()).isEqualTo("stopped");
  }

  @Test
  void aDefectDuringTheAttachIsAFailedStartThatCanBeResumed() throws Exception {
    host.attachThrows = true;
    controller.save(checkpoint(Phase.STARTING, LEASE));
    controller.start(CLIENT);

    assertThat(nextReport()).startsWith("failed ");
    assertThat(host.takeEvents()).isEmpty();
    host.attachThrows = false;
    assertThat(start()).startsWith("attach", "start " + MOUNT).endsWith("start " + WEB);
  }

  @Test
  void aDefectInTheStateQueryIsAFailedStart() throws Exception {
    host.statusThrows = true;
    controller.save(checkpoint(Phase.STARTING, LEASE));
    controller.start(CLIENT);

    assertThat(nextReport()).startsWith("failed ");
    controller.stop(false);
    assertThat(nextReport()).isEqualTo("stopped");
    assertThat(host.takeEvents()).containsExactly("attach", "sync", "detach");
  }

  @Test
  void aStopIsRepeatedAfterAnError() throws Exception {
    var _ = start();
    host.nextThawThrows = true;

    controller.stop(false);

    assertThat(nextReport()).isEqualTo("stopped");
    assertThat(host.nextThawThrows).isFalse();
    assertThat(host.takeEvents()).endsWith("detach");
  }

  @Test
  void aHostThatShutsDownAttachesNothing() throws Exception {
    host.stopping = true;
    controller.save(checkpoint(Phase.STARTING, LEASE));
    controller.start(CLIENT);

    awaitQueries(3);

    assertThat(host.takeEvents()).isEmpty();
  }

  @Test
  void aRestartedSupervisorKeepsTheGuardAndWatchesTheServices() throws Exception {
    host.attach(CLIENT);
    host.set("running", MOUNT, GUARD, DB, WEB);
    files.write(File.STARTED, "");
    files.write(File.DEADLINE, "1");

    controller.restore(checkpoint(Phase.RUNNING, LEASE));
    controller.save(checkpoint(Phase.RUNNING, 2 * LEASE));
    controller.start(CLIENT);

    assertThat(nextReport()).isEqualTo("started");
    assertThat(files.read(File.DEADLINE).map(Long::parseLong).orElseThrow()).isGreaterThan(30_000);
    host.set("failed", WEB);
    assertThat(nextReport()).startsWith("failed " + WEB);
  }

  @Test
  void aRawDeviceNeedsNoMountAndIsKeptWhileSomethingHoldsIt() throws Exception {
    createController(Optional.empty());
    assertThat(start()).containsExactly("attach", "start " + GUARD, "start " + DB, "start " + WEB);

    host.busy = true;
    controller.stop(false);
    assertThat(nextReport()).isEqualTo("stopFailed process 7");
    host.busy = false;
    controller.stop(false);
    assertThat(nextReport()).isEqualTo("stopped");
    assertThat(host.takeEvents())
        .containsExactly("stop " + WEB, "stop " + DB, "stop " + GUARD, "sync", "detach");
  }

  @Test
  void aUnitThatWaitsForARestartHasNotStarted() throws Exception {
    host.brokenState = "auto-restart";
    host.breakUnit(DB);
    controller.save(checkpoint(Phase.STARTING, 10 * LEASE));
    controller.start(CLIENT);
    until(() -> host.hasEvent("start " + DB));
    awaitQueries(4);
    assertThat(reports).isEmpty();

    now = ServiceStarter.RESTART_LIMIT.toNanos();
    assertThat(nextReport()).startsWith("failed " + DB + " did not start");
    assertThat(host.takeEvents()).doesNotContain("start " + WEB);
    assertThat(inactive).map(InactiveUnit::unit).containsExactly(WEB);
  }

  @Test
  void aUnitThatAnAutomaticRestartRepairsHasStarted() throws Exception {
    host.brokenState = "auto-restart";
    host.breakUnit(DB);
    controller.save(checkpoint(Phase.STARTING, LEASE));
    controller.start(CLIENT);
    until(() -> host.hasEvent("start " + DB));
    host.set("running", DB);

    assertThat(nextReport()).isEqualTo("started");
  }

  @Test
  void anAbortKillsTheWritersOfARawDeviceBeforeItRemovesTheDevice() throws Exception {
    createController(Optional.empty());
    var _ = start();
    controller.abort("displaced");

    assertThat(nextReport()).isEqualTo("stopped");
    assertThat(host.takeEvents()).containsSubsequence("kill writers", "abort");
  }

  @Test
  void aChangeTouchesOnlyTheUnitsThatItNames() throws Exception {
    var _ = start();
    controller.install(settings(1, DB, "new.service"));

    assertThat(nextReport()).isEqualTo("installed 1");
    assertThat(host.takeEvents()).containsExactly("stop " + WEB, "start new.service", "store 1");
    assertThat(files.read(File.UNITS)).contains(DB + "\nnew.service");
  }

  @Test
  void aChangeThatFailsIsRevertedWithoutAFailureOfTheServices() throws Exception {
    var _ = start();
    controller.install(settings(1, "missing.service"));
    assertThat(nextReport()).isEqualTo("installFailed no such unit");
    assertThat(host.takeEvents()).isEmpty();

    host.breakUnit("new.service");
    controller.install(settings(2, DB, "new.service"));
    assertThat(nextReport()).startsWith("installFailed new.service did not start");
    assertThat(host.takeEvents())
        .containsExactly("stop " + WEB, "start new.service", "start " + WEB);
    assertThat(host.bound).isEqualTo(SERVICES);

    host.healthy = false;
    controller.install(withHealth(3));
    assertThat(nextReport()).isEqualTo("installFailed the health command fails (no response)");
    assertThat(host.takeEvents()).isEmpty();
  }

  @Test
  void anUndoIsInstalledAlthoughAListedUnitNoLongerPassesTheCheck() throws Exception {
    var _ = start();
    host.unitCheckFails = true;
    controller.install(settings(1, DB, WEB, "new.service"));
    assertThat(nextReport()).isEqualTo("installFailed a unit starts at boot");

    controller.install(settings(2, DB, WEB));
    assertThat(nextReport()).isEqualTo("installed 2");
    assertThat(host.takeEvents()).containsExactly("store 2");
    assertThat(host.bound).isEqualTo(SERVICES);
  }

  @Test
  void aStandbyInstallsAChangeWithoutStartingAnything() throws Exception {
    controller.save(checkpoint(Phase.STANDBY, 0));
    controller.install(settings(1, "new.service"));

    assertThat(nextReport()).isEqualTo("installed 1");
    assertThat(host.takeEvents()).containsExactly("store 1");
    assertThat(start()).endsWith("start " + GUARD, "start new.service");
  }

  @Test
  void aStartNeverUsesSettingsThatHaveChanged() throws Exception {
    controller.save(checkpoint(Phase.STARTING, LEASE));
    controller.install(settings(1, "missing.service"));
    controller.start(CLIENT);

    assertThat(nextReport()).startsWith("installFailed ");
    assertThat(nextReport())
        .isEqualTo("failed the changed settings cannot be installed: no such unit");
    assertThat(host.takeEvents()).containsExactly("attach");
  }

  @Test
  void aServiceThatStopsAnsweringHasFailed() throws Exception {
    var _ = start();
    controller.install(withHealth(1));
    assertThat(nextReport()).isEqualTo("installed 1");

    host.healthy = false;
    until(() -> {
      passOneSecond();
      return !reports.isEmpty();
    });
    assertThat(nextReport()).startsWith("failed the health command has not succeeded for 5 s");
  }

  @Test
  void aUnitThatAnotherRequiresIsNotRemoved() throws Exception {
    var _ = start();
    host.required = DB;
    controller.install(settings(1, WEB));

    assertThat(nextReport()).startsWith("installFailed " + WEB + " needs a removed unit");
    assertThat(host.takeEvents()).containsExactly("stop " + DB, "start " + DB, "start " + WEB);
  }

  @Test
  void aChangeThatFailsTheHealthCommandLeavesTheServicesRunning() throws Exception {
    var _ = start();
    controller.install(withHealth(1));
    assertThat(nextReport()).isEqualTo("installed 1");

    controller.install(
        new FailoverSettings(
            Optional.of("/data"),
            List.of(DB, WEB, "harmful.service"),
            Optional.empty(),
            withHealth(2).health(),
            2));
    until(() -> {
      passOneSecond();
      return !reports.isEmpty();
    });
    assertThat(nextReport()).startsWith("installFailed the health command");
    awaitQueries(4);
    assertThat(reports).isEmpty();
  }

  private synchronized void passOneSecond() {
    now += Duration.ofSeconds(1).toNanos();
  }

  private static FailoverSettings settings(long revision, String... units) {
    return new FailoverSettings(
        Optional.of("/data"), List.of(units), Optional.empty(), Optional.empty(), revision);
  }

  private static FailoverSettings withHealth(long revision) {
    var health = new FailoverSettings.Health("ping", Duration.ofSeconds(5));
    return new FailoverSettings(
        Optional.of("/data"), SERVICES, Optional.empty(), Optional.of(health), revision);
  }

  private List<String> start() throws IOException, InterruptedException {
    controller.save(checkpoint(Phase.STARTING, LEASE));
    controller.start(CLIENT);
    assertThat(nextReport()).isEqualTo("started");
    assertThat(files.read(File.STARTED)).isPresent();
    return host.takeEvents();
  }

  private String nextReport() throws InterruptedException {
    return requireNonNull(reports.poll(Await.DEFAULT_TIMEOUT.toSeconds(), SECONDS), "no report");
  }

  private void awaitQueries(int count) {
    int before = host.queries();
    until(() -> host.queries() >= before + count);
  }

  private static void until(Callable<Boolean> condition) {
    await().atMost(Await.DEFAULT_TIMEOUT).until(condition);
  }

  private static Checkpoint checkpoint(Phase phase, long deadline) {
    return new Checkpoint(
        CLIENT.id(), 1, phase, deadline, 15_000, Optional.empty(), Optional.empty(), false);
  }

  private final class Log implements FailoverController.Reports {
    @Override
    public void started() {
      inactiveAtStart = inactive;
      reports.add("started");
    }

    @Override
    public void inactive(List<InactiveUnit> units) {
      inactive = units;
    }

    @Override
    public void failed(String reason) {
      reports.add("failed " + reason);
    }

    @Override
    public void stopped() {
      reports.add("stopped");
    }

    @Override
    public void stopFailed(String reason) {
      reports.add("stopFailed " + reason);
    }

    @Override
    public void refused(String reason) {
      reports.add("refused");
    }

    @Override
    public void installed(FailoverSettings settings) {
      reports.add("installed " + settings.revision());
    }

    @Override
    public void installFailed(FailoverSettings settings, String reason) {
      reports.add("installFailed " + reason);
    }
  }
}
